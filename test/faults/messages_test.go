//go:build system

package faults

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/check"
	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/histories"
	"github.com/protocol7/snakes/test/support/release"
)

var messageAnomalies = []history.Anomaly{history.LostMessage, history.RepeatedMessage}

// wantNoMessageAnomaly fails if a check has found a problem with messages, or has verified none.
func wantNoMessageAnomaly(t *testing.T, result check.Result, err error, y *tally) {
	t.Helper()
	if err != nil || len(y.found) > 0 || result.Messages == 0 {
		t.Errorf("%v, %d messages\n%s", err, result.Messages, histories.Summary(y.found))
	}
	t.Logf("%d messages, %d outages; ignored: %v", result.Messages, result.Outages, y.ignored)
}

// This test is also the control for the planted bugs below. Each fault lasts once for less than the
// lease of four seconds, and once for more.
func TestCheckFindsNothingWrongWithMessages(t *testing.T) {
	t.Parallel()
	var faults []fault
	for _, hold := range [][2]time.Duration{between(time.Second, 4*time.Second), between(5*time.Second, 10*time.Second)} {
		for _, name := range []string{"one node partitioned", "frozen node", "kill -9 of one"} {
			f := faultNamed(t, name)
			f.hold = hold
			f.interval = hold[1] + checkRound // subscribers reconnect before the next fault
			faults = append(faults, f)
		}
	}
	needs(t, faults[0])
	y := newTally(messageAnomalies)
	s := newTestbed(t, faults[0], cluster.Options{})
	result, _, err := s.runCheckIgnoring(faults, *seed, max(len(faults), *rounds), y.ignore)
	wantNoMessageAnomaly(t, result, err, y)
}

func TestCheckFindsNothingWrongWithMessagesInARollingUpgrade(t *testing.T) {
	t.Parallel()
	earlier, _, err := release.Build(t.Context(), release.Previous().Version, t.TempDir())
	if errors.Is(err, release.ErrNoHistory) {
		cluster.SkipMissing(t, "%v", err)
	}
	cluster.Must(t, err)
	current := cluster.Binary(t)
	s := newTestbed(t, faultNamed(t, "kill -9 of one"), cluster.Options{Binary: earlier})
	y := newTally(messageAnomalies)
	cfg := check.Config{HTTPClient: s.NewClient(), Prefix: "check", Round: checkRound, Ignore: y.ignore}
	for _, n := range s.nodes {
		cfg.Servers = append(cfg.Servers, n.URL)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var result check.Result
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		result, err = check.Run(ctx, cfg)
	}()
	// The last two steps downgrade and upgrade a node while the others have subscribers.
	for _, step := range []struct {
		node   int
		binary string
	}{
		{0, current},
		{1, current},
		{2, current},
		{2, earlier},
		{2, current},
	} {
		n := s.Node(step.node)
		n.Stop()
		n.Binary = step.binary
		n.Start()
		s.AwaitMembers(settleLimit)
		publish := func() error {
			return s.Node(0).Do(http.MethodPost, "/-/publish?channel=probe", "").Expect(http.StatusOK)
		}
		s.Await(time.Minute, "pub/sub is available", publish)
		time.Sleep(checkRound) // the clients run against this mix of releases
	}
	cancel()
	<-ended
	wantNoMessageAnomaly(t, result, err, y)
}

func TestCheckFindsEachPlantedBugInMessages(t *testing.T) {
	t.Logf("-seed %d", *seed)
	for _, b := range messageBugs {
		t.Run(strings.ReplaceAll(b.name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			f := faultNamed(t, b.fault)
			f.hold = between(b.hold, b.hold+time.Second/2)
			f.interval = b.hold + wideInterval
			needs(t, f)
			s := newTestbed(t, f, cluster.Options{Binary: b.patch.build(t)})
			y := newTally(b.causes)
			searchWithCheck(t, s, []fault{f}, b.within, y)
			if len(y.found) == 0 {
				t.Fatalf("none of %q was found in %d rounds; ignored: %v", b.causes, s.rounds, y.ignored)
			}
			t.Logf("found in round %d; ignored: %v\n%s", s.rounds, y.ignored, histories.Summary(y.found[:1]))
		})
	}
}
