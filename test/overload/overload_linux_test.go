//go:build system

package overload

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/test/bench/machine"
	"github.com/protocol7/snakes/test/support/cluster"
)

var (
	which  = flag.String("crowds", "200x1024", "crowds of clients and how many KiB their values have, such as 200x1024,20x1, or all")
	span   = flag.Duration("time", 3*time.Second, "how long each crowd is measured, after a quarter of that to warm up")
	memory = flag.Int64("memory", 1024, "MiB of memory of each node")
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

// crowd is a set of clients that put values of one size. Each sends its next request immediately,
// whatever the response was.
type crowd struct{ clients, kib int }

func crowds(t *testing.T, text string) (all []crowd) {
	if text == "all" {
		text = "20x1,200x1,2000x1,20x100,200x100,2000x100,20x1024,200x1024,2000x1024"
	}
	for one := range strings.SplitSeq(text, ",") {
		var c crowd
		if _, err := fmt.Sscanf(one, "%dx%d", &c.clients, &c.kib); err != nil {
			t.Fatalf("crowd %q: %v", one, err)
		}
		all = append(all, c)
	}
	return all
}

// result counts the responses to a crowd.
type result struct {
	crowd
	load.Result
	peakMiB int // the highest among the nodes
}

// The test also prints the results. It fails automatically if a node is killed; see
// cluster.Options.Memory.
func TestCrowdsAreServedAndRefusedButKillNobody(t *testing.T) {
	if cluster.RaceEnabled() {
		t.Skip("the race detector takes ten times the memory")
	}
	var results []result
	for _, c := range crowds(t, *which) {
		t.Run(fmt.Sprintf("%dx%d", c.clients, c.kib), func(t *testing.T) {
			r := c.ask(t)
			t.Log(r, r.Reasons())
			if r.Requests() == 0 {
				t.Errorf("none of them succeeded: %s (%s)", r.Reasons(), r.Example)
			}
			results = append(results, r)
		})
	}
	logTable(t, results)
}

// refused is the category of requests whose response states that nothing was stored.
const refused = "refused"

func reason(status int, body []byte) string {
	if strings.Contains(string(body), "urn:snakes:error:overloaded") {
		return refused
	}
	return strconv.Itoa(status)
}

func (c crowd) ask(t *testing.T) result {
	cl := cluster.New(t, cluster.Options{Nodes: 3, Memory: *memory << 20, Args: []string{"--max-value", "64MiB"}})
	cl.Start()
	var servers []string
	for _, n := range cl.Nodes() {
		servers = append(servers, "http://"+n.Addr())
	}
	l, err := load.Start(t.Context(), load.Config{
		Servers: servers, Op: load.Put, Prefix: "crowd", Keys: load.Uniform(1000), Value: load.Value(c.kib << 10), Connections: c.clients, Reason: reason,
	})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(*span / 4)
	l.Cut()
	r := result{crowd: c}
	// On a busy machine, repeat the measurement until a request has completed.
	for began := time.Now(); r.Requests() == 0 && time.Since(began) < time.Minute; {
		time.Sleep(*span)
		r.Add(l.Cut())
	}
	l.Stop()
	for _, n := range cl.Nodes() {
		r.peakMiB = max(r.peakMiB, peakMiB(t, n))
	}
	return r
}

// peakMiB returns the most memory that the process of a node has used.
func peakMiB(t *testing.T, n *cluster.Node) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	if err != nil {
		t.Fatal(err)
	}
	kib, err := strconv.Atoi(strings.TrimSuffix(machine.Field(text, "VmHWM", ""), " kB"))
	if err != nil {
		t.Fatal(err)
	}
	return kib >> 10
}

// admitted returns how many requests were accepted, and which share of them succeeded.
func (r result) admitted() (count uint64, done float64) {
	count = r.Requests() + r.Failures() - r.Failed[refused]
	return count, float64(r.Requests()) / float64(max(1, count))
}

func (r result) String() string {
	_, done := r.admitted()
	return fmt.Sprintf("| %d | %d KiB | %.0f | %.1f %% | %d | %v | %d MiB |", r.clients, r.kib, r.Throughput(), 100*done,
		r.Failed[refused], r.FailureQuantile(refused, 0.99).Round(10*time.Millisecond), r.peakMiB)
}

// logTable prints the results as a Markdown table, followed by a description of the machine.
func logTable(t *testing.T, results []result) {
	where, err := machine.This(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	b.WriteString("| Clients | Value size | Writes/s | Success rate of admitted writes | Rejected | p99 latency of rejections | Peak memory |\n|---:|---:|---:|---:|---:|---:|---:|\n")
	for _, r := range results {
		fmt.Fprintln(&b, r)
	}
	t.Logf("\n%s\n%v", &b, where)
}

var share = regexp.MustCompile(`(?m)^snakes_memory_share_bytes\{use="(\w+)"\} (\S+)$`)

// The test runs the same binary in a small container, in a larger one, and with GOMEMLIMIT.
func TestBoundsFollowTheMemoryThatThereIs(t *testing.T) {
	cache := make(map[string]float64) // by kind of memory limit
	for name, o := range map[string]cluster.Options{
		"256 MiB": {Memory: 256 << 20}, "1 GiB": {Memory: 1 << 30}, "1 GiB, GOMEMLIMIT=256MiB": {Memory: 1 << 30, Env: []string{"GOMEMLIMIT=256MiB"}}, "none": {},
	} {
		o.Nodes = 1
		c := cluster.New(t, o)
		c.Start()
		if err := c.Node(0).Put("foo", "bar").Expect(201); err != nil {
			t.Error(err)
		}
		for _, m := range share.FindAllStringSubmatch(c.Node(0).Do("GET", "/-/metrics", "").Body, -1) {
			bytes, err := strconv.ParseFloat(m[2], 64)
			if err != nil || bytes <= 0 {
				t.Errorf("%s: share for %s: got %s", name, m[1], m[2])
			}
			if m[1] == "atomic" {
				cache[name] = bytes
			}
		}
	}
	for name, least := range map[string]float64{"256 MiB": 0.88, "1 GiB": 3.6, "1 GiB, GOMEMLIMIT=256MiB": 0.9, "none": 0.9} {
		if got := cache[name] / 0.08 / (256 << 20); got < least-0.01 || got > least/0.9+0.01 && name != "none" {
			t.Errorf("with %s the share of the databases is 8%% of %.2f times 256 MiB, want %.1f to %.1f", name, got, least, least/0.9)
		}
	}
}
