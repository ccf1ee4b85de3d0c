package reloader

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// world is a cluster with one key and a command, in fake time.
type world struct {
	t      *testing.T
	start  time.Time
	events chan client.Event

	mu                sync.Mutex // guards the fields below
	value             string
	readErr           error
	isInFlight        bool // reads do not find the latest write
	readTime, runTime time.Duration
	runs, reports     []string
}

// simulate runs a loop, whose watch has reported a complete state with the value "a". The command fails for "bad".
func simulate(t *testing.T, story func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, start: time.Now(), events: make(chan client.Event), value: "a"}
		loop := Loop{Watch: w.watch, Read: w.read, Execute: w.execute, Report: func(problem string) {
			w.set(func() { w.reports = append(w.reports, problem) })
		}}
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- loop.Run(ctx) }()
		w.send(client.Reset)
		w.send(client.Complete)
		story(w)
		stop()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want the error of the context", err)
		}
	})
}

func (w *world) watch(ctx context.Context) iter.Seq2[client.Event, error] {
	return func(yield func(client.Event, error) bool) {
		for {
			select {
			case e := <-w.events:
				yield(e, nil)
			case <-ctx.Done():
				yield(client.Event{}, ctx.Err())
				return
			}
		}
	}
}

func (w *world) read(_ context.Context, events map[string]client.Event) (s Snapshot, err error) {
	var duration time.Duration
	w.set(func() {
		value := []byte(w.value)
		s = Snapshot{Digest: sha256.Sum256(value), Encode: func() ([]byte, error) { return value, nil }}
		if e, found := events["key"]; found && w.isInFlight {
			s.Unseen = []client.Event{e}
		}
		duration, err = w.readTime, w.readErr
	})
	time.Sleep(duration)
	return s, err
}

func (w *world) execute(_ context.Context, input []byte) (failure, _ error) {
	var duration time.Duration
	w.set(func() {
		w.runs = append(w.runs, fmt.Sprint(string(input), "@", time.Since(w.start)))
		duration = w.runTime
	})
	time.Sleep(duration)
	if string(input) == "bad" {
		return errors.New("exit code 1"), nil
	}
	return nil, nil
}

func (w *world) set(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) send(kind client.EventType) { w.events <- client.Event{Type: kind, Key: "key"} }

// at waits until a number of seconds after the start.
func (w *world) at(seconds float64) *world {
	time.Sleep(time.Until(w.start.Add(time.Duration(seconds * float64(time.Second)).Round(time.Millisecond))))
	synctest.Wait()
	return w
}

func (w *world) put(value string) {
	w.set(func() { w.value = value })
	w.send(client.Put)
}

func (w *world) expectRuns(want string) {
	w.t.Helper()
	w.set(func() {
		if got := strings.Join(w.runs, " "); got != want {
			w.t.Errorf("got the runs %s, want %s", got, want)
		}
	})
}

func TestLoopRunsOncePerBurstOfRealChanges(t *testing.T) {
	simulate(t, func(w *world) {
		w.at(1).put("b")
		w.at(1.1).put("c")
		w.at(2).put("c")
		w.at(3).put("d")
		w.at(3.1).put("c")
		w.at(4).send(client.Complete)
		w.at(100).expectRuns("a@200ms c@1.3s")
	})
}

func TestLoopRunsWithinASecondDuringSteadyWrites(t *testing.T) {
	simulate(t, func(w *world) {
		for i := range 20 {
			w.at(1 + float64(i)/10).put(fmt.Sprint(i))
		}
		w.at(100).expectRuns("a@200ms 7@1.75s 15@2.55s 19@3.1s")
	})
}

func TestLoopRunsAgainAfterChangesDuringARun(t *testing.T) {
	simulate(t, func(w *world) {
		w.set(func() { w.runTime = 5 * time.Second })
		w.at(1).put("b")
		w.at(3).put("c")
		w.at(100).expectRuns("a@200ms c@5.2s")
	})
}

func TestLoopDoesNotRunBetweenResetAndComplete(t *testing.T) {
	simulate(t, func(w *world) {
		w.at(1).put("b")
		w.at(1.1).send(client.Reset)
		w.at(2).put("c")
		w.at(10).send(client.Complete)

		w.at(20).set(func() { w.readTime = time.Second })
		w.put("d")
		w.at(20.5).send(client.Reset) // during the read
		w.at(30).send(client.Complete)
		w.at(100).expectRuns("a@200ms c@10s d@31s")
	})
}

func TestLoopRetriesAFailedCommandWithABackoff(t *testing.T) {
	simulate(t, func(w *world) {
		w.at(1).put("bad")
		w.at(5).put("bad") // no reason to retry early
		w.at(100).put("a") // the failed runs may have replaced the result of the first
		w.at(200).put("bad")
		w.at(202).expectRuns("a@200ms bad@1.2s bad@2.2s bad@4.2s bad@8.2s bad@16.2s bad@32.2s bad@1m2.2s bad@1m32.2s " +
			"a@1m40.2s bad@3m20.2s bad@3m21.2s")
	})
}

func TestLoopReportsAndRetriesAFailedRead(t *testing.T) {
	simulate(t, func(w *world) {
		w.at(1).set(func() { w.readErr = client.ErrQuorum })
		w.put("b")
		w.at(1.5).put("c")
		w.at(3).set(func() { w.readErr = nil })
		w.at(100).expectRuns("a@200ms c@4.2s")
		isAboutQuorum := func(report string) bool { return strings.Contains(report, "quorum not met") }
		if len(w.reports) != 2 || !slices.ContainsFunc(w.reports, isAboutQuorum) {
			t.Errorf("got the reports %q, want one for each delay", w.reports)
		}
	})
}

func TestLoopReadsAgainUntilItFindsTheWriteOfAnEvent(t *testing.T) {
	simulate(t, func(w *world) {
		w.at(1).set(func() { w.isInFlight = true })
		w.send(client.Put)
		w.at(3).set(func() { w.value, w.isInFlight = "b", false })
		w.at(100).expectRuns("a@200ms b@4.2s")
	})
}
