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

	"github.com/protocol7/snakes/node/client/check"
	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
)

// checkRound is how long the rounds of the checks below last: two faults or so.
const checkRound = 5 * time.Second

// runCheck has 'snakes check' look at the subject until it has found something, while f comes and
// goes that many times.
func (s *subject) runCheck(f fault, seed uint64, times int) (check.Result, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	cfg := check.Config{HTTPClient: s.NewClient(), Prefix: "check", Round: checkRound, Recovery: settleLimit, Load: f.load, Redis: s.redis}
	for _, n := range s.nodes {
		cfg.Servers = append(cfg.Servers, n.URL)
	}
	var result check.Result
	var err error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		result, err = check.Run(ctx, cfg)
	}()
	recovered := s.injectFaults([]fault{f}, seed, times, f.apart, ended)
	cancel()
	<-ended
	result.Recovered = result.Recovered && recovered
	return result, err
}

// injectFaults has faults come and go in turns, a pause from the begin of one to that of the
// next, until there were that many or the check has ended. It reports whether the cluster
// recovered each time.
func (s *subject) injectFaults(faults []fault, seed uint64, times int, pause time.Duration, ended <-chan struct{}) bool {
	random := rand.New(rand.NewPCG(seed, 1))
	s.load = &history.Clients{History: history.New(), Nodes: s.nodes}
	due := time.Now()
	for i := range times {
		due = due.Add(pause)
		select {
		case <-ended:
			return true
		case <-time.After(max(time.Second, time.Until(due))):
		}
		f := faults[i%len(faults)]
		s.rounds++
		s.load.Prefix = fmt.Sprintf("more%dx", s.rounds) // for faults that need new keys of their own
		wound := f.inject(s, random)
		time.Sleep(draw(random, f.hold))
		wound.heal()
		for began := time.Now(); cluster.CheckMembers(s.Running()...) != nil; time.Sleep(20 * time.Millisecond) {
			select {
			case <-ended:
				return true
			default:
			}
			if time.Since(began) > settleLimit {
				return false
			}
		}
	}
	return true
}

// TestTheCommandFindsNothingWrong runs 'snakes check' on a machine of its own for as long as
// -duration says, while one node after the other fails, each 30 s after the one before.
func TestTheCommandFindsNothingWrong(t *testing.T) {
	t.Parallel()
	names := []string{"kill -9 of one", "frozen node", "one cut off", "slow sync", "power cut of one"}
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
	s := newSubject(t, on, cluster.Options{})
	line := []string{"check", "--for", lasts.String(), "--load", "4", "--redis", "--report", filepath.Join(t.ArtifactDir(), "check.jsonl")}
	for _, n := range s.nodes {
		line = append(line, "--server", n.URL)
	}
	machine, ended := s.AddNode(), make(chan struct{})
	var said string
	var err error
	go func() {
		defer close(ended)
		said, err = machine.Exec(cluster.Binary(t), line...)
	}()
	if !s.injectFaults(faults, *seed, int(lasts/pause), pause, ended) {
		t.Errorf("the cluster has not recovered %v after a fault", settleLimit)
	}
	<-ended
	if err != nil || !strings.Contains(said, "OK ") {
		t.Error(err)
	}
	t.Log(said)
}

// TestCheckFindsNothingWrong with nodes that are in order, whatever fails.
func TestCheckFindsNothingWrong(t *testing.T) {
	for _, f := range allFaults() {
		t.Run(strings.ReplaceAll(f.name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			needs(t, f)
			result, err := newSubject(t, f, cluster.Options{}).runCheck(f, *seed, max(3, *rounds))
			if err != nil || len(result.Wrong) > 0 || !result.Recovered || result.Operations == 0 {
				t.Errorf("%v, %+v\n%s", err, result.Counts, history.Summary(result.Wrong))
			}
			t.Logf("%+v, served within %v", result.Counts, result.Slowest)
		})
	}
}
