//go:build system

package faults

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/check"
	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/histories"
)

// checkRound is the length of a round of 'snakes check' in these tests. It spans about two faults.
const checkRound = 5 * time.Second

// runCheck runs 'snakes check' while f is injected the given number of times, or until the check
// finds a violation. Result.Recovered is also false if the members did not all reconnect after a
// fault.
func (s *testbed) runCheck(f fault, seed uint64, times int) (check.Result, error) {
	result, reconnected, err := s.runCheckIgnoring([]fault{f}, seed, times, nil)
	result.Recovered = result.Recovered && reconnected
	return result, err
}

// runCheckIgnoring is runCheck with several faults and a check.Config.Ignore. The first fault
// determines the load and the interval. It returns the check's own result unchanged.
func (s *testbed) runCheckIgnoring(
	faults []fault, seed uint64, times int, ignore func(history.Violation) bool,
) (result check.Result, reconnected bool, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	cfg := check.Config{
		HTTPClient: s.NewClient(), Prefix: s.checkPrefix + "check", Round: checkRound, Recovery: settleLimit,
		Load: faults[0].load, Redis: s.database != "", Ignore: ignore,
	}
	for _, n := range s.nodes {
		cfg.Servers = append(cfg.Servers, n.URL)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		result, err = check.Run(ctx, cfg)
	}()
	reconnected = s.injectFaults(faults, seed, times, faults[0].interval, ended)
	cancel()
	<-ended
	return result, reconnected, err
}

// injectFaults injects and heals the faults in turn, starting one per interval. It stops after the
// given number of faults, or when ended is closed. It reports whether the members reconnected after
// each fault.
func (s *testbed) injectFaults(
	faults []fault, seed uint64, times int, interval time.Duration, ended <-chan struct{},
) (reconnected bool) {
	random := rand.New(rand.NewPCG(seed, 1))
	s.load = &history.Clients{History: history.New(), Nodes: s.nodes}
	reconnected = true
	due := time.Now()
	for i := range times {
		due = due.Add(interval)
		select {
		case <-ended:
			return reconnected
		case <-time.After(max(time.Second, time.Until(due))):
		}
		f := faults[i%len(faults)]
		s.rounds++
		s.load.Prefix = fmt.Sprintf("more%dx", s.rounds) // for faults that write additional keys
		active := f.inject(s, random)
		time.Sleep(draw(random, f.hold))
		active.heal()
		for began := time.Now(); s.checkMembers() != nil; time.Sleep(20 * time.Millisecond) {
			select {
			case <-ended:
				return reconnected
			default:
			}
			if time.Since(began) > settleLimit {
				reconnected = false
				break
			}
		}
	}
	return reconnected
}

// TestTheCommandFindsNothingWrong runs the 'snakes check' binary in a separate network namespace
// for -duration, while one node fails every 30 s.
func TestTheCommandFindsNothingWrong(t *testing.T) {
	t.Parallel()
	names := []string{"kill -9 of one", "frozen node", "one node partitioned", "slow sync", "power cut of one"}
	lasts := cmp.Or(*duration, time.Minute)
	pause := min(30*time.Second, lasts/time.Duration(len(names)))
	var faults []fault
	for _, name := range names {
		f := faultNamed(t, name)
		f.hold[1] = pause / 3
		faults = append(faults, f)
	}
	on := faults[len(faults)-1] // with disks
	on.network = cluster.Relayed
	s := newTestbed(t, on, cluster.Options{})
	report := filepath.Join(t.ArtifactDir(), "check.jsonl")
	line := []string{"check", "--for", lasts.String(), "--load", "4", "--redis", "--report", report}
	for _, n := range s.nodes {
		line = append(line, "--server", n.URL)
	}
	machine := s.AddNode()
	ended := make(chan struct{})
	var output string
	var err error
	go func() {
		defer close(ended)
		output, err = machine.Exec(cluster.Binary(t), line...)
	}()
	if !s.injectFaults(faults, *seed, int(lasts/pause), pause, ended) {
		t.Errorf("the cluster has not recovered %v after a fault", settleLimit)
	}
	<-ended
	if err != nil || !strings.Contains(output, "OK ") {
		t.Error(err)
	}
	t.Log(output)
}

// TestCheckFindsNothingWrong requires that 'snakes check' raises no false alarm under any fault.
func TestCheckFindsNothingWrong(t *testing.T) {
	for _, f := range allFaults() {
		t.Run(strings.ReplaceAll(f.name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			needs(t, f)
			result, err := newTestbed(t, f, cluster.Options{}).runCheck(f, *seed, max(3, *rounds))
			if err != nil || len(result.Violations) > 0 || !result.Recovered || result.Operations == 0 {
				t.Errorf("error %v, recovered %t, %+v\n%s", err, result.Recovered, result.Counts, histories.Summary(result.Violations))
			}
			t.Logf("%+v, served within %v", result.Counts, result.Slowest)
		})
	}
}

// TestCheckOfHTTPInADatabaseUnderCommonFaults runs 'snakes check' with all its keys in a database.
func TestCheckOfHTTPInADatabaseUnderCommonFaults(t *testing.T) {
	t.Parallel()
	kill := faultNamed(t, "kill -9 of one")
	for name, f := range map[string]fault{"current": kill, "mixed": withOldNode(kill, buildPrevious(t))} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTestbed(t, f, cluster.Options{})
			s.createDatabase(t)
			s.checkPrefix = "9/"
			faults := []fault{f, f, faultNamed(t, "kill -9 of all")}
			result, reconnected, err := s.runCheckIgnoring(faults, *seed, max(6, *rounds), nil)
			if err != nil || len(result.Violations) > 0 || !reconnected || !result.Recovered || result.Operations == 0 {
				t.Errorf("error %v, reconnected %t, recovered %t, %+v\n%s",
					err, reconnected, result.Recovered, result.Counts, histories.Summary(result.Violations))
			}
			t.Logf("%+v", result.Counts)
		})
	}
}
