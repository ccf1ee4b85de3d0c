//go:build system

package scale

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/bench/machine"
	"github.com/protocol7/snakes/test/support/cluster"
)

var (
	full    = flag.Bool("full", false, "measure: minutes")
	nodes   = flag.Int("nodes", 50, "how many processes a large cluster of -full has, 4 at least; 0: no such cluster")
	members = flag.Int("members", 500, "how many members a crowd of -full has that only learn; a fifth of them in one that come to count")
	results = flag.String("results", "", "`file` that -full writes what it measured to")

	// With -full, these pass the plan to a child process and name its result file; see apart.
	planned    = flag.String("plan", "", "")
	resultFile = flag.String("result", "", "")
	binary     = flag.String("binary", "", "")
)

func TestMain(m *testing.M) {
	if os.Getenv(program) == "spin" {
		fmt.Fprintln(os.Stderr, becomeSpinner())
		os.Exit(1)
	}
	flag.Parse()
	os.Exit(cluster.Main(m))
}

// All other measurements here are taken from the nodes' logs. This test also checks that the logs
// agree with the members endpoint.
func TestFifteenProcessesSeeEachOtherAndADeath(t *testing.T) {
	const n = 15
	r, w := runPlan(t, "", plan{Nodes: n, Together: true, Deaths: 1})
	t.Logf("%+v", r)
	survivors := w.nodes[:n-1]
	cluster.Await(t, patience, "all answer what they logged", func() error {
		var errs []error
		for _, observer := range survivors {
			m, err := observer.Members()
			if err != nil {
				errs = append(errs, err)
				continue
			}
			dead, found := m.Find(w.nodes[n-1])
			if m.Known != n || m.Alive != n-1 || !found || dead.State != failed {
				errs = append(errs, fmt.Errorf("%s answers %s", observer, m))
			}
		}
		return errors.Join(errs...)
	})
	if got := r.Starting.Failed + r.Else.Failed; got > 0 {
		t.Errorf("%d living nodes were called failed", got)
	}
}

// TestRoundApart is the child process in which TestProcesses runs a round in a separate network
// namespace.
func TestRoundApart(t *testing.T) {
	if *planned == "" {
		t.Skip("TestProcesses runs this")
	}
	raiseLoopback(t)
	var p plan
	if err := json.Unmarshal([]byte(*planned), &p); err != nil {
		t.Fatal(err)
	}
	r, _ := runPlan(t, *binary, p)
	if err := os.WriteFile(*resultFile, []byte(toJSON(t, r)), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestProcesses measures clusters of processes; see doc.go. Without -full, it runs one small round
// of each kind as a smoke test.
func TestProcesses(t *testing.T) {
	requireNetwork(t)
	began := time.Now()
	r := report{day: began.Format(time.DateOnly), command: "go test -tags system ./test/scale -run TestProcesses -full -results RESULTS.md"}
	var err error
	if r.machine, err = machine.This(t.TempDir()); err != nil {
		t.Fatal(err)
	}
	built := cluster.Binary(t)
	run := func(p plan) round {
		out := runInOwnNetwork(t, p, built)
		t.Logf("%+v", out)
		checkFigures(t, out, p)
		return out
	}
	switch {
	case !*full:
		r.small = []round{run(plan{Nodes: 3, Idle: time.Second, Starve: time.Second, Deaths: 1, Back: true})}
		r.publish(t)
		return
	case *nodes > 0:
		r.large = []round{
			run(plan{Nodes: *nodes, Together: true, Rest: 5 * time.Second, Idle: 15 * time.Second, Deaths: 3, Starve: 30 * time.Second}),
			run(plan{Nodes: *nodes, Deaths: 3}),
		}
	}
	r.medium = []round{run(plan{Nodes: 10, Together: true, Rest: 5 * time.Second, Idle: 15 * time.Second})}
	r.small = []round{run(plan{Nodes: 3, Together: true, Rest: 2 * time.Second, Idle: 10 * time.Second, Deaths: 3, Back: true})}
	r.took = time.Since(began)
	r.publish(t)
}

// checkFigures fails the test if a round has impossible results.
func checkFigures(t *testing.T, r round, p plan) {
	t.Helper()
	if r.Plan != p || len(r.Deaths) != p.Deaths || r.Seen <= 0 {
		t.Errorf("got %+v, want figures of %+v", r, p)
	}
	if p.Idle > 0 && (r.Idle.CPU < 0 || r.Idle.RSS < 1e6 || r.Idle.Packets <= 0 || r.Idle.Bytes <= 0) {
		t.Errorf("got %+v of idle nodes, want figures", r.Idle)
	}
	for _, d := range r.Deaths {
		if d.FirstGone <= 0 || d.FirstGone > d.LastGone || d.FirstFailed > d.LastFailed || d.FirstFailed < d.FirstGone {
			t.Errorf("a death was noticed in an impossible order: %+v", d)
		}
	}
}

// TestCrowds measures many memberships in one process; see doc.go. Without -full, it uses few
// members.
func TestCrowds(t *testing.T) {
	began := time.Now()
	r := report{day: began.Format(time.DateOnly), command: "go test -tags system ./test/scale -run TestCrowds -full -results CROWDS.md"}
	var err error
	if r.machine, err = machine.This(t.TempDir()); err != nil {
		t.Fatal(err)
	}
	most := *members
	if !*full {
		most = 15
	}
	r.crowds = append(r.crowds, simulateCrowd(t, most/5, true, 30*time.Second, 10*time.Minute), simulateCrowd(t, most, false, 30*time.Second, 10*time.Minute))
	r.took = time.Since(began)
	r.publish(t)
}

// publish logs the report, and writes it to the requested file.
func (r *report) publish(t *testing.T) {
	t.Helper()
	t.Log(r.Markdown())
	if *results != "" {
		if err := os.WriteFile(*results, []byte(r.Markdown()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
