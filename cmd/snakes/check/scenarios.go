package check

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/client"
)

// leftoverSeconds is the TTL that removes the keys of an abandoned scenario.
const leftoverSeconds = "600"

// loadPerScenario is the part of Config.Load that adds one scenario of each kind per server. A pause must hit
// a scenario at a particular step, which is more likely if many run concurrently.
const loadPerScenario = DefaultLoad

// scenarios runs short exchanges over the Redis protocol whose correctness involves time or several keys.
// Each uses new keys, and is abandoned after a command with an unknown outcome.
type scenarios struct {
	cfg       Config
	endpoints []history.Endpoint
	work      sync.WaitGroup
	keys      atomic.Uint64 // the number of keys so far

	mu    sync.Mutex // guards the fields below
	wrong []history.Violation
	// renewed holds, for each key that is being renewed, the time until which it must exist.
	renewed map[string]time.Time
	// owed holds the events that each connected subscriber has yet to receive, by server. The time is that of
	// the acknowledged write, or zero before then.
	owed map[int]map[keyEvent]time.Time
}

func newScenarios(cfg Config, endpoints []history.Endpoint) *scenarios {
	return &scenarios{
		cfg: cfg, endpoints: endpoints, renewed: map[string]time.Time{}, owed: map[int]map[keyEvent]time.Time{},
	}
}

// start runs the scenarios until ctx is done.
func (s *scenarios) start(ctx context.Context, servers []*client.Client, hasEvents bool) {
	repeat := func(gap time.Duration, scenario func()) {
		s.work.Go(func() {
			for ; ctx.Err() == nil; pause(ctx, gap) {
				scenario()
			}
		})
	}
	repeat(renameInterval*DefaultLoad/time.Duration(s.cfg.Load), s.raceRenames)
	for i, e := range s.endpoints {
		if hasEvents {
			repeat(retryPause, func() { s.receiveEvents(ctx, i, servers[i]) })
		}
		for range max(1, s.cfg.Load/loadPerScenario) {
			repeat(retryPause, func() { s.renewKey(ctx, i) })
			repeat(retryPause, func() { s.renewLock(ctx, i) })
			if hasEvents {
				repeat(retryPause+rand.N(eventGap), func() { s.causeEvents(ctx, e) })
			}
		}
	}
}

func (s *scenarios) keyPrefix() string { return s.cfg.Prefix + "x" }

func (s *scenarios) newKey(purpose string) string {
	return fmt.Sprintf("%s%s%d", s.keyPrefix(), purpose, s.keys.Add(1))
}

func (s *scenarios) anyEndpoint() history.Endpoint { return s.endpoints[rand.IntN(len(s.endpoints))] }

func (s *scenarios) report(anomaly history.Anomaly, format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wrong = append(s.wrong, history.Violationf(anomaly, format, args...))
}

// takeViolations returns the violations since the last call, including overdue events.
func (s *scenarios) takeViolations(now time.Time) []history.Violation {
	s.mu.Lock()
	defer s.mu.Unlock()
	wrong := append(s.wrong, s.takeOverdueEvents(now)...)
	s.wrong = nil
	return wrong
}
