//go:build system && linux

package endurance

import (
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/pprof/profile"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/test/bench/proc"
	"github.com/protocol7/snakes/test/support/cluster"
)

// detection is the time in which the cluster must notice a fault. A hung disk takes the longest.
const detection = 10 * time.Second

// fault impairs one node for the whole workload.
type fault struct {
	name   string
	inject func(b *testbed, node int)
	// heal, if set, ends the fault after the workload. The node then has a small disk that its values fill to 60%.
	heal func(b *testbed, node int)
	// period, if set, is the time after which inject is called again.
	period    time.Duration
	network   cluster.Network
	needsExt4 bool
	// problem is a pattern for the code that the status must report. It is empty if no operator has to act.
	problem string
	// keepsID is set if the node must not be removed.
	keepsID       bool
	isReplicaOnly bool
}

var faults = []fault{
	{name: "dead", inject: func(b *testbed, node int) { b.Node(node).Kill() }, problem: "-down"},
	{name: "frozen", inject: func(b *testbed, node int) { b.Node(node).Freeze() }, problem: "-down"},
	{name: "restarting", inject: restartWith(), period: 10 * time.Second},
	{name: "disk full", inject: fillDisk, heal: emptyDisk, period: time.Second, needsExt4: true, problem: "disk"},
	{name: "disk failed", inject: failDisk, heal: reboot, needsExt4: true, problem: "disk"},
	{name: "disk hung", inject: hangDisk, heal: thawDisk, needsExt4: true, problem: "disk"},
	{name: "link cut", inject: func(b *testbed, node int) { b.Cut([]int{0}, []int{node}) }, keepsID: true, problem: "link"},
	{name: "inbound blocked", inject: blockInbound, problem: "link|unreachable|-down"},
	{name: "80 ms away", inject: delayLinks, network: cluster.Relayed, keepsID: true},
	{name: "starved CPU", inject: starveCPU, keepsID: true},
	{name: "narrow link", inject: narrowLink, keepsID: true},
	{name: "clock ahead", inject: restartWith("CLOCK_OFFSET=1h"), keepsID: true, problem: "clock-skew"},
	{name: "clock behind", inject: restartWith("CLOCK_OFFSET=-1h"), keepsID: true, problem: "clock-skew"},
	{name: "small memory", inject: restartWith("GOMEMLIMIT=256MiB"), isReplicaOnly: true, problem: "memory|small"},
}

func restartWith(env ...string) func(*testbed, int) {
	return func(b *testbed, node int) {
		n := b.Node(node)
		n.Kill()
		n.Env = env
		n.Launch()
	}
}

func fillDisk(b *testbed, node int) { cluster.Must(b.t, b.volumes[node].Fill(0)) }

func emptyDisk(b *testbed, node int) { cluster.Must(b.t, b.volumes[node].Empty()) }

func failDisk(b *testbed, node int) {
	cluster.Must(b.t, b.volumes[node].Forbid())
	b.t.Cleanup(func() { // replays the journal before the file system is checked
		b.Node(node).KillIfRunning()
		cluster.Must(b.t, b.volumes[node].Restore())
	})
}

// reboot ends failDisk, because ext4 stays read-only until it is mounted again.
func reboot(b *testbed, node int) {
	b.Node(node).Kill()
	cluster.Must(b.t, b.volumes[node].Restore())
	b.Node(node).Launch()
}

func thawDisk(b *testbed, node int) { cluster.Must(b.t, b.volumes[node].Thaw()) }

func hangDisk(b *testbed, node int) {
	cluster.Must(b.t, b.volumes[node].Freeze())
	b.t.Cleanup(func() { _ = b.volumes[node].Thaw() }) // fails if the test has thawed it
}

// blockInbound drops TCP connections to a node. Gossip over UDP still reports the node as alive.
func blockInbound(b *testbed, node int) {
	n := b.Node(node)
	_, err := n.Exec("nft", fmt.Sprintf("add table inet firewall; "+
		"add chain inet firewall input { type filter hook input priority 0; }; "+
		"add rule inet firewall input iif != lo tcp dport %d drop", n.Port))
	cluster.Must(b.t, err)
}

func delayLinks(b *testbed, node int) {
	for other := range b.Nodes() {
		if other != node {
			b.Shape(node, other, cluster.Link{Delay: 40 * time.Millisecond})
			b.Shape(other, node, cluster.Link{Delay: 40 * time.Millisecond})
		}
	}
}

func starveCPU(b *testbed, node int) {
	b.t.Cleanup(cluster.Throttle(b.Node(node).PID(), 20*time.Millisecond))
}

// narrowLink makes a large job take much longer to reach a node than commits wait for it.
func narrowLink(b *testbed, node int) { b.LimitBandwidth(node, 25) }

// saturateLink leaves a node less bandwidth than the workload needs.
func saturateLink(b *testbed, node int) { b.LimitBandwidth(node, 8) }

// row is a fault and the node that has it.
type row struct {
	fault
	role string
	node int
}

func allRows() (members, replicas []row) {
	for _, f := range faults {
		if !f.isReplicaOnly {
			members = append(members, row{f, "member", lastMember})
		}
		if f.problem == "-down" {
			f.problem = "" // replicas may come and go
		}
		replicas = append(replicas, row{f, "replica", replica})
	}
	return members, replicas
}

func TestEveryLastingFault(t *testing.T) {
	saturated := row{fault{name: "saturated link", inject: saturateLink, keepsID: true}, "member", lastMember}
	runRows(t, append(slices.Concat(allRows()), saturated)...)
}

// The commit selects one row for each role. TestEveryLastingFault repeats a row by its name.
func TestTwoLastingFaults(t *testing.T) {
	choice := cluster.Sample(t)
	members, replicas := allRows()
	runRows(t, members[choice%len(members)], replicas[choice/len(members)%len(replicas)])
}

func runRows(t *testing.T, rows ...row) {
	binary := build(t)
	for _, r := range rows {
		t.Run(r.role+"/"+r.name, func(t *testing.T) {
			t.Parallel()
			r.run(startTestbed(t, binary, r))
		})
	}
}

func (r row) run(b *testbed) {
	name := b.Node(r.node).Name
	id := b.idOf(name)
	if r.heal != nil {
		b.fillWithValues(r.node, 60)
	}
	w := b.startWorkload(r.node)
	goal := w.churned.Load() + 3*int64(b.capacity())
	r.inject(b, r.node)
	started := time.Now()
	injected := started
	if r.problem != "" {
		b.awaitProblem(r.problem, name)
	}
	var samples []usage
	for w.churned.Load() < goal {
		time.Sleep(time.Second)
		w.isStrict.Store(time.Since(started) >= detection)
		if r.period > 0 && time.Since(injected) >= r.period {
			r.inject(b, r.node)
			injected = time.Now()
		}
		samples = append(samples, w.measure())
		if b.t.Failed() || time.Since(started) > 5*patience {
			b.t.Fatalf("stopped after %d of %d keys, with %v", w.churned.Load(), goal, samples[len(samples)-1])
		}
	}
	w.stop()
	w.checkNothingLost(w.healthy...)
	checkLevel(b.t, samples)
	b.checkBackupAfter(started.Add(time.Since(started) / 2))
	if r.problem != "" && b.idOf(name) != "" { // a removed replica is no longer the cluster's problem
		b.awaitProblem(r.problem, name)
	}
	if got := b.idOf(name); r.keepsID && got != id {
		b.t.Errorf("%s has the id %q, want %q as before the fault", name, got, id)
	}
	if r.heal != nil {
		r.heal(b, r.node)
		b.awaitHealthy()
		w.checkNothingLost(r.node)
		b.checkNoLeakedGoroutines(r.node)
	}
	for _, node := range w.healthy {
		b.checkNoLeakedGoroutines(node)
	}
}

// checkNoLeakedGoroutines checks that the node's goroutineleak profile is empty.
func (b *testbed) checkNoLeakedGoroutines(node int) {
	n := b.Node(node)
	request, err := http.NewRequestWithContext(b.t.Context(), http.MethodGet,
		"https://"+n.Addr()+"/-/debug/pprof/goroutineleak", nil)
	cluster.Must(b.t, err)
	request.Header.Set("Authorization", "Bearer "+adminToken)
	response, err := b.newHTTPClient(n).Do(request)
	cluster.Must(b.t, err)
	defer response.Body.Close()
	leaked, err := profile.Parse(response.Body)
	cluster.Must(b.t, err)
	if len(leaked.Sample) > 0 {
		b.t.Errorf("%s has leaked goroutines:\n%s", n.Name, leaked)
	}
}

// idOf returns the id of the node with the given name, or "" if the cluster has none.
func (b *testbed) idOf(name string) string {
	view, err := b.members(1)
	cluster.Must(b.t, err)
	for _, m := range view.Members {
		if m.Name == name {
			return m.ID
		}
	}
	return ""
}

// usage maps a resource, such as "disk of n0", to its bytes in use.
type usage map[string]uint64

// measure returns the disk use of all nodes, and the memory of the healthy ones.
func (w *workload) measure() usage {
	u := make(usage)
	for i, n := range w.Nodes() {
		space, err := disk.SpaceAt(w.volumes[i].Dir)
		cluster.Must(w.t, err)
		u["disk of "+n.Name] = space.Size - space.Free
		if !slices.Contains(w.healthy, i) {
			continue
		}
		view, err := w.members(i)
		cluster.Must(w.t, err)
		u["index of "+n.Name] = view.Index.Used
		process, err := proc.Of(n.PID())
		cluster.Must(w.t, err)
		u["memory of "+n.Name] = process.RSS
	}
	return u
}

// checkLevel checks that the minimum of each resource in the last quarter of the samples is at most a fifth
// above its peak in the first half. Steady growth from zero would put it one half above.
func checkLevel(t *testing.T, samples []usage) {
	var report []string
	for resource := range samples[0] {
		var series []uint64
		for _, u := range samples {
			series = append(series, u[resource]>>10)
		}
		peak := slices.Max(series[:len(series)/2])
		if strings.HasPrefix(resource, "disk") { // a node that skips writes takes longer to fill its journal
			for _, u := range samples[:len(samples)/2] {
				peak = max(peak, u["disk of n0"]>>10)
			}
		}
		late := slices.Min(series[len(series)*3/4:])
		if late > peak+peak/5 {
			t.Errorf("the %s keeps growing, in KiB: %v", resource, series)
		}
		report = append(report, fmt.Sprintf("%s %d, %d", resource, peak, late))
	}
	slices.Sort(report)
	t.Logf("early peak and late minimum in KiB: %s", strings.Join(report, "; "))
}

func (b *testbed) checkBackupAfter(since time.Time) {
	isFound := false
	err := filepath.Walk(b.backups, func(path string, info fs.FileInfo, err error) error {
		if err == nil && !isFound && !info.IsDir() && info.ModTime().After(since) { // retention removes files
			_, invalid := b.Node(0).Exec(b.binary, "verify", path)
			isFound = invalid == nil
		}
		return nil
	})
	if err != nil || !isFound {
		b.t.Errorf("there is no valid backup from after %s: %v", since.Format(time.TimeOnly), err)
	}
}
