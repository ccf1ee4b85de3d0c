package pubsub

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
)

// fate is what the network does with a request.
type fate struct {
	delay                         time.Duration
	isLost, isRepeated, isUnheard bool // isUnheard loses the response
}

// world is a cluster on a simulated network. It must run in a synctest bubble.
type world struct {
	t       *testing.T
	monitor fakeMonitor

	mu       sync.Mutex // guards the fields below
	hubs     map[string]*Hub
	roster   []string
	replicas []string
	isNew    bool   // the next process that starts has no past
	suspect  string // the node that the others do not consider live
	origins  uint64
	requests int
	fate     func(from, to string, isBatch bool) fate // nil means a perfect network
	resumes  map[string]time.Time                     // when the pause of a node ends
}

func simulate(t *testing.T, ids string, run func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, hubs: map[string]*Hub{}, roster: strings.Fields(ids), resumes: map[string]time.Time{}}
		for _, id := range w.roster {
			w.restart(id)
		}
		defer func() {
			for _, h := range w.hubs {
				h.Close()
			}
		}()
		time.Sleep(time.Minute)
		run(w)
	})
}

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) hub(id string) (h *Hub) {
	w.change(func() { h = w.hubs[id] })
	return h
}

func (w *world) setFate(f func(from, to string, isBatch bool) fate) { w.change(func() { w.fate = f }) }

// restart replaces the process of a node. The old one closes its subscribers, as a crash would.
func (w *world) restart(id string) {
	w.mu.Lock()
	old := w.hubs[id]
	w.origins++
	w.hubs[id] = New(Config{
		Self: id, Origin: w.origins, IsNew: w.isNew, View: func() *View { return w.view(id) },
		SendBatch: w.sender(id, true), SendQuery: w.sender(id, false),
		Compile: compile, Monitor: &w.monitor,
		MaxPayload: 1 << 10, Memory: 1 << 20, Log: hclog.NewNullLogger(),
	})
	w.mu.Unlock()
	if old != nil {
		old.Close()
	}
}

// view considers unreachable members live, because gossip may take seconds to notice a failure.
func (w *world) view(self string) *View {
	w.mu.Lock()
	defer w.mu.Unlock()
	peers := slices.DeleteFunc(slices.Clone(w.roster), func(id string) bool { return id == self || id == w.suspect })
	replicas := slices.DeleteFunc(slices.Clone(w.replicas), func(id string) bool { return id == self })
	return &View{Rosters: [][]string{w.roster}, Peers: peers, Replicas: replicas}
}

// awaitResume blocks while a node is paused. It ignores timeouts if the paused node is the caller.
func (w *world) awaitResume(ctx context.Context, id string) error {
	var until time.Time
	w.change(func() { until = w.resumes[id] })
	if !time.Now().Before(until) {
		return nil
	}
	return sleep.For(ctx, time.Until(until))
}

func (w *world) sender(from string, isBatch bool) SendFunc {
	return func(ctx context.Context, to string, request []byte) (response []byte, err error) {
		var f fate
		w.change(func() {
			w.requests++
			if w.fate != nil {
				f = w.fate(from, to, isBatch)
			}
		})
		defer w.awaitResume(context.Background(), from)
		if err := errors.Join(sleep.For(ctx, f.delay), w.awaitResume(ctx, to)); err != nil {
			return nil, err
		}
		handle := w.hub(to).HandleBatch
		if !isBatch {
			handle = func(request []byte) ([]byte, error) { return w.hub(to).HandleQuery(ctx, request) }
		}
		if f.isRepeated {
			_, _ = handle(request)
		}
		if !f.isLost {
			response, err = handle(request)
		}
		if f.isLost || f.isUnheard {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return response, err
	}
}

// listener is a subscriber of channel c.
type listener struct {
	*Subscriber
	confirmed time.Time

	mu       sync.Mutex // guards the fields below
	closedAt time.Time
	got      []string
}

func (w *world) tryListen(id string) (*listener, error) {
	l := new(listener)
	var err error
	l.Subscriber, err = w.hub(id).NewSubscriber("", func(closed error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if closed != nil {
			l.closedAt = time.Now()
		}
	})
	if err == nil {
		err = l.Subscribe(Channel, "c")
	}
	l.confirmed = time.Now()
	return l, err
}

func (w *world) listen(id string) *listener {
	w.t.Helper()
	l, err := w.tryListen(id)
	if err != nil {
		w.t.Fatal(err)
	}
	return l
}

// read returns all messages so far, and the reason if the subscriber is closed.
func (l *listener) read() (string, error) {
	err := l.Receive(func(d Delivery) error {
		l.got = append(l.got, string(d.Message().Payload))
		return nil
	})
	return strings.Join(l.got, " "), err
}

func (w *world) want(l *listener, messages string, closed error) {
	w.t.Helper()
	if got, err := l.read(); got != messages || err != closed {
		w.t.Errorf("got %q and %v, want %q and %v", got, err, messages, closed)
	}
}

func (w *world) publish(id, payload string, wantReceivers int) {
	w.t.Helper()
	if got, err := w.hub(id).Publish(Message{Channel: "c", Payload: []byte(payload)}); err != nil || got != wantReceivers {
		w.t.Errorf("publish %s: got %d receivers and %v, want %d", payload, got, err, wantReceivers)
	}
}

// loseBatchesTo loses the messages for one node, but not its surveys.
func loseBatchesTo(id string) func(string, string, bool) fate {
	return func(_, to string, isBatch bool) fate { return fate{isLost: isBatch && to == id} }
}

func isolate(id string) func(string, string, bool) fate {
	return func(from, to string, _ bool) fate { return fate{isLost: from == id || to == id} }
}

// detection is the promised time, plus a moment for the goroutines that wake at its end.
const detection = leaseTime + time.Millisecond

func TestMessagesReachAllNodesOnce(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		w.publish("a", "early", 0)
		w.restart("b")
		listeners := []*listener{w.listen("a"), w.listen("b"), w.listen("b")}
		w.setFate(func(string, string, bool) fate { return fate{isRepeated: true} })
		w.publish("a", "1", 3)
		w.publish("c", "2", 3)
		time.Sleep(2 * reportTime)
		w.restart("c")
		w.publish("c", "3", 3)
		w.publish("a", "4", 3)
		for _, l := range listeners {
			w.want(l, "1 2 3 4", nil)
		}
		counts, err := w.hub("c").Count("", Channel, [][]byte{[]byte("c"), {0xff}})
		names, err2 := w.hub("c").List("", Channel, []byte("*"))
		if fmt.Sprint(counts, names, err, err2) != "[3 0] [c] <nil> <nil>" {
			w.t.Errorf("got %v, %v, %v, %v", counts, names, err, err2)
		}
	})
}

func TestIdleClusterSendsNothing(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		w.listen("a").Close()
		time.Sleep(2 * lingerTime)
		w.change(func() { w.requests = 0 })
		time.Sleep(time.Hour)
		w.change(func() {
			if w.requests > 0 {
				w.t.Errorf("got %d requests", w.requests)
			}
		})
	})
}

func TestGapDisconnectsBeforeTheNextMessage(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		l := w.listen("b")
		w.change(func() { w.suspect = "b" })
		w.publish("a", "1", 0)
		w.change(func() { w.suspect = "" })
		w.publish("a", "2", 0)
		w.want(l, "", Missed)
		l = w.listen("b")
		w.publish("a", "3", 1)
		time.Sleep(time.Minute)
		w.want(l, "3", nil)
	})
}

func TestLostLastMessageDisconnectsAlthoughItsPublisherDied(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		missing, other := w.listen("b"), w.listen("c")
		w.setFate(loseBatchesTo("b"))
		w.publish("a", "1", 1)
		w.setFate(isolate("a"))
		time.Sleep(detection)
		w.want(missing, "", Missed)
		time.Sleep(time.Minute)
		w.want(other, "1", nil)
	})
}

func TestRestartedMembersCannotVouchForTheirPast(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		l := w.listen("b")
		time.Sleep(time.Minute + minSurveyPause/2)
		w.setFate(isolate("b"))
		w.publish("a", "1", 0)
		w.restart("a")
		w.restart("c")
		w.setFate(nil)
		time.Sleep(detection)
		w.want(l, "", Unverified)
		w.listen("b") // a new lease needs no history
	})
}

func TestMinorityDisconnectsAndRejects(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		l := w.listen("b")
		w.setFate(isolate("b"))
		time.Sleep(detection)
		w.want(l, "", Unverified)
		if _, err := w.tryListen("b"); !errors.Is(err, errkind.ErrNoQuorum) {
			w.t.Errorf("subscribe: got %v", err)
		}
		if _, err := w.hub("b").Publish(Message{Channel: "c"}); !errors.Is(err, errkind.ErrUnconfirmed) {
			w.t.Errorf("publish: got %v", err)
		}
		if _, err := w.hub("b").Count("", Channel, nil); !errors.Is(err, errkind.ErrNoQuorum) {
			w.t.Errorf("count: got %v", err)
		}
	})
}

func TestPublishersWaitOnlyOnceForAnUnresponsiveMember(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		w.setFate(isolate("b"))
		started := time.Now()
		for range 100 {
			w.publish("a", "x", 0)
		}
		if took := time.Since(started); took != patience {
			w.t.Errorf("took %v, want %v", took, patience)
		}
		w.setFate(nil)
		time.Sleep(time.Minute)
		w.publish("a", "x", 0)
		synctest.Wait()
		w.listen("b")
		delays := map[string]time.Duration{"b": patience / 2}
		w.setFate(func(_, to string, _ bool) fate { return fate{delay: delays[to]} })
		w.publish("a", "counted again", 1)
	})
}

func TestPausedPublisherDoesNotReportSuccess(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		w.change(func() { w.resumes["a"] = time.Now().Add(time.Minute) })
		p, err := w.hub("a").Begin(Message{Channel: "c"})
		if err != nil {
			w.t.Fatal(err)
		}
		time.Sleep(2 * time.Minute) // the acknowledgements arrive before Wait notices the timeout
		if _, err := p.Wait(); !errors.Is(err, errkind.ErrUnconfirmed) {
			w.t.Errorf("got %v", err)
		}
	})
}

func TestPausedNodeDisconnectsWhenItResumes(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		l := w.listen("b")
		w.change(func() { w.resumes["b"] = time.Now().Add(time.Minute) })
		w.publish("a", "1", 0)
		time.Sleep(time.Minute)
		w.want(l, "", Unverified)
	})
}

func TestRosterChangeHidesNoLostMessage(t *testing.T) {
	simulate(t, "a b c", func(w *world) {
		w.restart("d")
		w.restart("e")
		time.Sleep(time.Minute)
		l := w.listen("b")
		w.setFate(isolate("b"))
		w.publish("a", "1", 0)
		// b, d and e are a majority of the new roster, and none of them has the message.
		w.change(func() { w.roster = strings.Fields("a b c d e") })
		w.setFate(func(_, to string, _ bool) fate { return fate{isLost: to == "a" || to == "c"} })
		time.Sleep(detection)
		w.want(l, "", RosterChanged)
	})
}

func TestSubscriptionRacingWithAPublishIsNotDisconnected(t *testing.T) {
	for step := range 8 {
		simulate(t, "a b c", func(w *world) {
			w.setFate(func(_, _ string, isBatch bool) fate {
				if isBatch {
					return fate{delay: time.Duration(step) * time.Millisecond}
				}
				return fate{delay: 4 * time.Millisecond}
			})
			if _, err := w.hub("a").Begin(Message{Channel: "c", Payload: []byte("racing")}); err != nil {
				w.t.Fatal(err)
			}
			l := w.listen("b")
			w.publish("a", "owed", 1)
			time.Sleep(time.Minute)
			w.want(l, "owed", nil)
		})
	}
}

func TestQuorumNeedsAMajorityOfEveryRoster(t *testing.T) {
	view := View{Rosters: [][]string{{"a", "b", "c"}, {"a", "b", "c", "d"}}}
	if view.isQuorum("a", []string{"b", "learner"}) || !view.isQuorum("learner", []string{"a", "b", "d"}) {
		t.Error("got the wrong result")
	}
}

// success is a message whose publication has succeeded.
type success struct {
	payload           string
	started, finished time.Time
}

// TestPromiseHoldsUnderRandomFaults publishes and subscribes on all nodes while requests are lost,
// delayed and repeated, and while members and replicas restart, pause and are partitioned.
func TestPromiseHoldsUnderRandomFaults(t *testing.T) {
	var owed, disconnects int
	for seed := range uint64(6) {
		simulate(t, []string{"a b c", "a b c d e"}[seed%2], func(w *world) {
			if seed >= 2 {
				w.addReplicas("x y")
			}
			successes, listeners := w.runFaults(seed)
			for _, l := range listeners {
				owed += w.checkPromise(seed, l, successes)
				if !l.closedAt.IsZero() {
					disconnects++
				}
			}
		})
	}
	if owed < 2000 || disconnects < 20 {
		t.Errorf("the simulations had only %d owed messages and %d disconnects", owed, disconnects)
	}
}

func (w *world) runFaults(seed uint64) (successes []success, listeners []*listener) {
	end := time.Now().Add(90 * time.Second)
	var clients sync.WaitGroup
	nodes := slices.Concat(w.replicas, w.roster)
	for i, id := range nodes {
		clients.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(i)))
			for n := 0; time.Now().Before(end); n++ {
				s := success{payload: fmt.Sprint(id, n), started: time.Now()}
				if _, err := w.hub(id).Publish(Message{Channel: "c", Payload: []byte(s.payload)}); err == nil {
					s.finished = time.Now()
					w.change(func() { successes = append(successes, s) })
				}
				time.Sleep(time.Duration(random.ExpFloat64() * float64(time.Second) * float64(i*i+1) / 4))
			}
		})
		clients.Go(func() {
			for ; time.Now().Before(end); time.Sleep(pollTime) {
				l, err := w.tryListen(id)
				if err != nil {
					continue
				}
				w.change(func() { listeners = append(listeners, l) })
				for ; err == nil && time.Since(end) < 3*detection; time.Sleep(pollTime) {
					_, err = l.read()
				}
			}
		})
	}
	random := rand.New(rand.NewPCG(seed, 99))
	network := rand.New(rand.NewPCG(seed, 100))
	for time.Now().Before(end) {
		victim := nodes[random.IntN(len(nodes))]
		switch random.IntN(8) {
		case 0:
			w.restart(victim)
		case 1:
			w.setFate(isolate(victim))
		case 2:
			w.setFate(loseBatchesTo(victim))
		case 3:
			w.change(func() { w.resumes[victim] = time.Now().Add(time.Duration(random.IntN(3000)) * time.Millisecond) })
		case 4:
			w.setFate(func(string, string, bool) fate {
				n := network.IntN(30)
				delay := time.Duration(network.IntN(300)) * time.Millisecond
				return fate{delay: delay, isLost: n == 0, isUnheard: n == 1, isRepeated: n > 20}
			})
		default:
			w.setFate(nil)
		}
		time.Sleep(time.Duration(random.IntN(6000)) * time.Millisecond)
	}
	clients.Wait()
	return successes, listeners
}

// pollTime is how often a listener in runFaults reads.
const pollTime = 100 * time.Millisecond

// checkPromise checks what l has received, and returns the number of messages that it was owed.
func (w *world) checkPromise(seed uint64, l *listener, successes []success) (owed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := map[byte]int{}
	for _, payload := range l.got {
		n, _ := strconv.Atoi(payload[1:])
		if before, found := last[payload[0]]; found && n <= before {
			w.t.Errorf("seed %d: %s arrived after number %d", seed, payload, before)
		}
		last[payload[0]] = n
	}
	const maxPause = 3 * time.Second // a paused node closes its subscribers when it resumes
	for _, s := range successes {
		if !s.started.After(l.confirmed) {
			continue
		}
		isExcused := !l.closedAt.IsZero() && l.closedAt.Sub(s.finished) <= detection+2*maxPause
		if slices.Contains(l.got, s.payload) {
			owed++
		} else if !isExcused {
			w.t.Errorf("seed %d: %s succeeded at %v, and was missed by a subscriber that closed at %v",
				seed, s.payload, s.finished, l.closedAt)
		}
	}
	return owed
}
