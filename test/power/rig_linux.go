package power

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
	"github.com/protocol7/snakes/test/support/histories"
	"github.com/protocol7/snakes/test/support/volume"
)

const (
	// volumeBytes is the size of the node's disk.
	volumeBytes = 192 << 20
	// startDeadline is how long a node may take to become ready.
	startDeadline = 20 * time.Second
	// keys is the number of keys. It is small enough that most writes replace a value.
	keys = 400
	// loadTime is the longest time that clients run before the power is cut.
	loadTime = 400 * time.Millisecond
	// afterCut is how long clients continue after the cut, to verify that no write is
	// acknowledged.
	afterCut = 3 * time.Millisecond
)

// rig is a node whose data is on a file system that can lose power.
type rig struct {
	volume    *volume.Volume
	mirror    *mirror // nil if the node uses the volume directly
	watch     *watch
	node      *cluster.Node
	history   *history.History // the operations since the node's data was last verified
	skipSync  func(step) bool  // selects the syncs to skip; may be nil
	checkData func() error     // verifies the data of a node that has become ready
	nodeID    string           // empty until the node has been ready once

	writes  int // acknowledged in all rounds
	cuts    int
	skipped int            // the number of skipped syncs
	syncs   map[string]int // the number of syncs in all rounds, by kind
}

// mount describes how the node's file system is mounted.
type mount struct {
	options    string // mount options
	mirrored   bool   // the node accesses it through a FUSE server
	fileSystem string // "" means ext4
}

// newRig creates a rig whose node stores its data in the subdirectory data of a new file system.
// The rig is removed at the end of the test.
func newRig(t testing.TB, d mount, data string) *rig {
	t.Helper()
	return newRigWith(t, d, data, cluster.Binary(t))
}

// newRigWith is newRig for a node that runs the given binary.
func newRigWith(t testing.TB, d mount, data, binary string) *rig {
	t.Helper()
	size := int64(volumeBytes)
	if d.fileSystem == "xfs" {
		size *= 2 // it needs 300 MB
	}
	v := volume.New(t, volume.Kind{Type: cmp.Or(d.fileSystem, "ext4"), Mount: d.options}, size)
	r := &rig{volume: v, history: history.New(), syncs: map[string]int{}}
	r.checkData = r.checkHistory
	root := v.Dir
	if d.mirrored {
		r.mirror = newMirror(t, v.Dir)
		root = r.mirror.at
	}
	data = filepath.Join(root, data)
	var err error
	r.watch, err = newWatch(t.TempDir(), data)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // runs after the node is stopped, and before the file system is removed
		if err := r.watch.closeWatch(); err != nil {
			t.Errorf("watch the syncs of the node: %v", err)
		}
	})
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.New(t, cluster.Options{
		Nodes: 1, Binary: self,
		Env: []string{programVariable + "=" + binary, socketVariable + "=" + r.watch.socketPath()},
	})
	r.node = c.Node(0)
	r.node.Data = data
	return r
}

// plan describes a round. drawPlan derives it from a seed.
type plan struct {
	seed       uint64
	clients    int
	checkpoint int  // the checkpoint size in MiB
	empty      bool // the round starts with an empty directory
	cut        moment
	kill       bool     // the node is killed and restarted before the power is cut
	graceful   bool     // with kill: the node shuts down gracefully instead
	stopping   bool     // the power is cut during a graceful shutdown
	starting   []moment // further cuts during the next start
}

// moment is when the power is cut: delay after the node reaches its nth sync of a kind, or after
// limit if that comes first.
type moment struct {
	kind  string // a path.Match pattern for a step; if it is empty, only limit applies
	nth   int
	delay time.Duration
	limit time.Duration
}

// String implements fmt.Stringer.
func (m moment) String() string {
	if m.kind == "" {
		return fmt.Sprintf("after %v", m.limit.Round(100*time.Microsecond))
	}
	return fmt.Sprintf("%v after %d × %s", m.delay.Round(10*time.Microsecond), m.nth, m.kind)
}

// kinds are the syncs that a node performs under write load.
var kinds = []string{
	"sync journal/0*", "sync journal/spare*", "syncdir journal", "syncall keys", "sync index-?",
}

// anySync matches all kinds.
const anySync = "any sync"

// kindsOfStart are the syncs that a node performs during startup.
var kindsOfStart = []string{
	anySync, anySync, anySync, "syncdir .", "syncdir state", "syncdir journal", "sync journal/0*", "sync tmp/*-state",
}

func drawPlan(seed uint64) plan {
	random := rand.New(rand.NewPCG(seed, 0))
	upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
	p := plan{
		seed: seed, clients: 1 + random.IntN(24), checkpoint: 1 << random.IntN(4),
		empty: random.IntN(12) == 0, kill: random.IntN(4) == 0,
	}
	p.stopping = !p.kill && random.IntN(8) == 0
	p.cut = moment{limit: upTo(loadTime)}
	if random.IntN(3) > 0 {
		p.cut = moment{kind: kinds[random.IntN(len(kinds))], nth: 1 + random.IntN(4), limit: loadTime}
		if p.cut.kind == kinds[0] {
			p.cut.nth = 1 + random.IntN(100)
		}
		if random.IntN(2) > 0 {
			p.cut.delay = upTo(2 * time.Millisecond)
		}
	}
	for random.IntN(3) == 0 {
		m := moment{limit: upTo(150 * time.Millisecond)}
		if random.IntN(3) > 0 {
			kind := kindsOfStart[random.IntN(len(kindsOfStart))]
			m = moment{kind: kind, nth: 1 + random.IntN(6), limit: 300 * time.Millisecond}
		}
		p.starting = append(p.starting, m)
	}
	p.graceful = p.kill && random.IntN(2) == 0
	return p
}

// String implements fmt.Stringer.
func (p plan) String() string {
	what := fmt.Sprintf("seed %d: %d clients, checkpoints every %d MiB, power cut %v",
		p.seed, p.clients, p.checkpoint, p.cut)
	if p.empty {
		what += ", on an empty directory"
	}
	if p.kill && !p.graceful {
		what += ", killed and started before"
	}
	if p.graceful {
		what += ", restarted before"
	}
	if p.stopping {
		what += ", during a graceful shutdown"
	}
	for _, m := range p.starting {
		what += fmt.Sprintf(", and while starting %v", m)
	}
	return what
}

// runRound runs clients until the power is cut, restarts the node, possibly with further cuts, and
// verifies its data. It first starts the node if that is not running.
func (r *rig) runRound(p plan) error {
	if p.empty {
		if err := r.removeData(); err != nil {
			return fmt.Errorf("%w: %w", errRig, err)
		}
		if err := r.startNode(p, p.starting); err != nil {
			return err
		}
	} else if !r.node.Running() {
		if err := r.startNode(p, nil); err != nil {
			return err
		}
	}
	if err := r.runClients(p); err != nil {
		return err
	}
	if p.kill {
		// Data that the restarted node serves must be durable, even if the killed process had not
		// synced it.
		if err := r.startNode(p, nil); err != nil {
			return err
		}
		err := r.cutAt(moment{limit: p.cut.delay})
		r.node.KillIfRunning()
		if err != nil {
			return err
		}
	}
	if err := r.restorePower(); err != nil {
		return fmt.Errorf("%w: %w", errRig, err)
	}
	return r.startNode(p, p.starting)
}

var (
	// errRig marks a failure of the volume, which is not the node's fault.
	errRig = errors.New("the test rig failed")
	// errDataLoss marks evidence that data which the node had synced did not survive.
	errDataLoss = errors.New("synced data was lost")
)

// corruptionReport matches the messages with which a node reports corrupt or incomplete files.
var corruptionReport = regexp.MustCompile(`(?i)corrupt|damaged|invalid file content|has format ""`)

// reset returns the rig to an empty directory after a round that failed at any point.
func (r *rig) reset() error {
	if r.node.Running() {
		r.node.KillIfRunning()
	}
	return errors.Join(r.volume.Cut(), r.restorePower(), r.removeData())
}

// restorePower remounts the file system after a cut.
func (r *rig) restorePower() error {
	if r.mirror == nil {
		return r.volume.Restore()
	}
	if err := r.mirror.stopServer(); err != nil {
		return err
	}
	if err := r.volume.Restore(); err != nil {
		return err
	}
	return r.mirror.startServer()
}

// removeData stops the node and durably removes its data directory.
func (r *rig) removeData() error {
	if r.node.Running() {
		r.node.KillIfRunning()
	}
	r.history = history.New()
	r.nodeID = ""
	return errors.Join(os.RemoveAll(r.node.Data), r.volume.Sync())
}

// runClients runs clients until the power is cut or p.kill applies, and then kills the node.
func (r *rig) runClients(p plan) error {
	clients := &history.Clients{
		History: r.history, Nodes: []history.Endpoint{contents.EndpointOf(r.node)},
		Plain: "d", Mixed: "d", Each: p.clients, Broad: keys, Seed: p.seed,
		Rest: func(_ *rand.Rand, o history.Operation) time.Duration {
			if o.Status == 0 {
				return time.Millisecond // the node has exited
			}
			return 0
		},
	}
	clients.Start()
	if p.stopping {
		time.Sleep(p.cut.limit / 2)
		r.node.Terminate()
	}
	var err error
	if p.kill {
		time.Sleep(p.cut.limit)
		if p.graceful {
			r.node.Terminate()
			r.node.AwaitExit(startDeadline)
		}
	} else {
		err = r.cutAt(p.cut)
		time.Sleep(afterCut)
	}
	r.node.KillIfRunning()
	clients.Stop()
	writes, late := judgeHistory(r.history, r.volume.Outage())
	r.writes += writes
	return errors.Join(err, late)
}

// judgeHistory returns the number of acknowledged writes, and an error if one of them was sent
// while the power was off. It marks all responses after the start of the cut as unknown, see
// volume.Volume.Cut.
func judgeHistory(h *history.History, power volume.Outage) (writes int, err error) {
	for _, o := range h.Operations {
		if o.Kind == history.Get || o.Outcome != history.Done {
			continue
		}
		writes++
		if !power.Off.IsZero() && o.Start > h.At(power.Off) {
			late := fmt.Errorf("%v: acknowledged, although it was sent %v after the cut", o, o.Start-h.At(power.Off))
			err = errors.Join(err, late)
		}
	}
	if !power.Began.IsZero() {
		histories.MarkUnknown(h, []int{0}, history.Period{From: h.At(power.Began), To: math.MaxInt64})
	}
	return writes, err
}

// cutAt waits for the moment and cuts the power.
func (r *rig) cutAt(m moment) error {
	reached := make(chan struct{})
	count := 0
	var cut error
	err := r.watch.setListener(func(s step) bool {
		if m.matches(s) {
			count++
			if count == m.nth {
				if m.delay == 0 {
					cut = r.volume.Cut() // before the sync is done
				}
				close(reached)
			}
		}
		return r.recordSync(s)
	})
	select {
	case <-reached:
		time.Sleep(m.delay)
	case <-time.After(m.limit):
	}
	err = errors.Join(err, r.volume.Cut(), r.watch.setListener(r.recordSync), cut)
	r.cuts++
	return err
}

func (m moment) matches(s step) bool {
	ok, _ := path.Match(m.kind, s.String())
	return ok || m.kind == anySync
}

// recordSync counts a sync and reports whether to skip it.
func (r *rig) recordSync(s step) (skip bool) {
	r.syncs[digits.ReplaceAllString(s.String(), "N")]++
	if r.skipSync == nil || !r.skipSync(s) {
		return false
	}
	r.skipped++
	return true
}

// stopCounting stops counting syncs. It returns the number of syncs of each kind, and the number of
// skipped syncs.
func (r *rig) stopCounting() (kinds map[string]int, skipped int) {
	_ = r.watch.setListener(nil) // closeWatch returns the same error
	return r.syncs, r.skipped
}

var digits = regexp.MustCompile(`\d[0-9a-f]*|[ab]$`)

// startNode starts the node, and restarts it after a power cut at each of the given moments. It
// then verifies the node's data and log.
func (r *rig) startNode(p plan, cuts []moment) error {
	r.node.Args = []string{"--checkpoint-size", fmt.Sprintf("%dMiB", p.checkpoint)}
	for _, m := range cuts {
		r.node.Launch()
		err := r.cutAt(m)
		r.node.KillIfRunning()
		if err = errors.Join(err, r.restorePower()); err != nil {
			return err
		}
	}
	if err := r.watch.setListener(r.recordSync); err != nil {
		return err
	}
	logged := len(r.node.Log())
	r.node.Launch()
	err := r.checkNode()
	for line := range strings.Lines(r.node.Log()[logged:]) {
		isError := strings.Contains(line, "[ERROR]")
		if (isError || !r.node.Running()) && corruptionReport.MatchString(line) {
			return errors.Join(fmt.Errorf("%w: the node logged: %s", errDataLoss, strings.TrimSpace(line)), err)
		}
		if isError {
			err = errors.Join(err, fmt.Errorf("the node logged after its start: %s", strings.TrimSpace(line)))
		}
	}
	return err
}

// checkNode waits until the node is ready, and verifies its id and its data.
func (r *rig) checkNode() error {
	isReady := func() bool { return r.node.Do(http.MethodGet, "/-/ready", "").Status == http.StatusOK }
	for began := time.Now(); !isReady(); time.Sleep(2 * time.Millisecond) {
		if !r.node.Running() {
			lines := strings.Split(strings.TrimSpace(r.node.Log()), "\n")
			reason := strings.Join(lines[max(0, len(lines)-2):], "\n")
			return fmt.Errorf("the node exited with code %d: %s", r.node.AwaitExit(time.Second), reason)
		}
		if time.Since(began) > startDeadline {
			return fmt.Errorf("the node is not ready after %v", startDeadline)
		}
	}
	if err := r.checkIdentity(); err != nil {
		return err
	}
	return r.checkData()
}

// checkHistory compares the node's data with the history. That data then replaces the history, as
// the starting point of the next round.
func (r *rig) checkHistory() error {
	node := []history.Endpoint{contents.EndpointOf(r.node)}
	defer node[0].HTTP.CloseIdleConnections()
	has, err := contents.Scan([]*cluster.Node{r.node})
	if err != nil {
		return err
	}
	if has, err = contents.Values(node, has, ""); err != nil {
		return err
	}
	violations := histories.Check(r.history.Operations, histories.Circumstances{Alone: true, Final: has})
	isLoss := func(v history.Violation) bool {
		return v.Anomaly == history.LostWrite || v.Anomaly == history.RevivedKey
	}
	if slices.ContainsFunc(violations, isLoss) {
		return fmt.Errorf("%w: %s", errDataLoss, histories.Summary(violations))
	}
	if len(violations) > 0 {
		return errors.New(histories.Summary(violations))
	}
	histories.ResetTo(r.history, has)
	return nil
}

// checkIdentity returns an error if the node's id has changed, or if it has other members.
func (r *rig) checkIdentity() error {
	m, err := r.node.Members()
	if err != nil {
		return err
	}
	me, _ := m.Me()
	if r.nodeID != "" && me.ID != r.nodeID || len(m.Members) != 1 {
		return fmt.Errorf("%w: the node is %s among %d members, want %s alone",
			errDataLoss, me.ID, len(m.Members), r.nodeID)
	}
	r.nodeID = me.ID
	return nil
}
