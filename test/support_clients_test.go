//go:build e2e || system

package test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// patience is the latency limit for a plain request when a member is lost: the 950 ms timeout plus
// the time to respond. Stalls of the test machine do not count.
const patience = 1500 * time.Millisecond

// users are clients that each write and read their own key. All requests must succeed in time.
type users struct {
	// patience is the latency limit, not counting stalls of the test machine.
	patience time.Duration
	machine  *machine
	stops    []func()

	mu      sync.Mutex // guards the fields below
	during  string     // the current phase of the test, for messages
	done    int        // completed requests
	slowest time.Duration
	slow    []lateRequest
	errs    []error
}

// lateRequest is a request that took longer than patience.
type lateRequest struct {
	what   string
	during span
}

func newUsers(t testing.TB, patience time.Duration) *users {
	return &users{patience: patience, machine: watchMachine(t)}
}

// start starts a client that calls use repeatedly, each time with a new value.
func (u *users) start(use func(value string)) {
	round := 0
	u.stops = append(u.stops, cluster.Repeat(5*time.Millisecond, func() {
		round++
		use(fmt.Sprint("round ", round))
	}))
}

// plainClients starts a client for each node, whose requests have neither r nor w.
func plainClients(t testing.TB, nodes ...*cluster.Node) *users {
	u := newUsers(t, patience)
	u.startPlain(nodes...)
	return u
}

// startPlain starts a client for each node, as plainClients does.
func (u *users) startPlain(nodes ...*cluster.Node) {
	for i, n := range nodes {
		key := fmt.Sprintf("client%d", i)
		u.start(func(value string) {
			u.note("PUT", func() error { return n.Put(key, value).Expect(201, "") })
			u.note("GET", func() error { return n.Get(key).Expect(200, value) })
		})
	}
}

// putAndGet writes a value through a client and reads it again.
func (u *users) putAndGet(c *client.Client, key, value string) (found client.Receipt) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	u.note("plain PUT of "+key, func() error {
		_, err := c.Put(ctx, key, client.Value{Data: []byte(value)}, client.Default)
		return err
	})
	u.note("GET of "+key, func() (err error) {
		var got client.Value
		if got, found, err = c.Get(ctx, key, client.Default); err == nil && string(got.Data) != value {
			err = fmt.Errorf("got %q, want %q, which was just written", got.Data, value)
		}
		return err
	})
	return found
}

// setPhase names the current phase of the test, for messages.
func (u *users) setPhase(change string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.during = change + ": "
}

func (u *users) note(what string, request func() error) {
	began := time.Now()
	err := request()
	during := span{began, time.Now()}
	took := during.to.Sub(during.from)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.done++
	u.slowest = max(u.slowest, took)
	what = fmt.Sprintf("%s%s, after %v", u.during, what, took.Round(time.Millisecond))
	if err != nil {
		u.errs = append(u.errs, fmt.Errorf("%s: %w", what, err))
	} else if took > u.patience {
		u.slow = append(u.slow, lateRequest{what, during})
	}
}

// requests returns the number of requests so far.
func (u *users) requests() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.done
}

// finish stops the clients and fails the test unless every request succeeded in time.
func (u *users) finish(t testing.TB) {
	t.Helper()
	for _, stop := range u.stops {
		stop()
	}
	stalls := u.machine.stopWatching(t)
	t.Logf("%d requests, the slowest took %v", u.done, u.slowest.Round(time.Millisecond))
	if u.done == 0 {
		t.Error("the users made no request")
	}
	for _, r := range u.slow {
		if stood := overlap(r.during, stalls); r.during.to.Sub(r.during.from)-stood > u.patience {
			u.errs = append(u.errs, fmt.Errorf("%s: want no longer than %v beyond the %v in which the machine stood still", r.what, u.patience, stood))
		}
	}
	if len(u.errs) > 0 {
		t.Errorf("%d of %d requests failed: %v", len(u.errs), u.done, errors.Join(u.errs[:min(len(u.errs), 10)]...))
	}
}

type span struct{ from, to time.Time }

// overlap returns how much of s the stalls cover. The stalls must not overlap each other.
func overlap(s span, stalls []span) time.Duration {
	var sum time.Duration
	for _, stall := range stalls {
		from, to := stall.from, stall.to
		if from.Before(s.from) {
			from = s.from
		}
		if to.After(s.to) {
			to = s.to
		}
		sum += max(0, to.Sub(from))
	}
	return sum
}

// machine detects stalls of the test machine by continuously timing a one-byte synced write. If
// other processes saturate the disk or the CPU, a slow request is not the fault of a node.
type machine struct {
	stop   func()
	stalls []span // writes that finished over 100 ms late; read only after stop
	err    error
}

func watchMachine(t testing.TB) *machine {
	m := &machine{}
	f, err := os.Create(filepath.Join(t.TempDir(), "probe"))
	must(t, err)
	const pause = 10 * time.Millisecond
	due := time.Now() // a saturated CPU delays the start of a write rather than its end
	stop := cluster.Repeat(pause, func() {
		_, err := f.WriteAt([]byte("x"), 0)
		m.err = errors.Join(m.err, err, f.Sync())
		finished := time.Now()
		if finished.Sub(due) > 100*time.Millisecond {
			m.stalls = append(m.stalls, span{due, finished})
		}
		due = finished.Add(pause)
	})
	m.stop = func() { stop(); m.err = errors.Join(m.err, f.Close()) }
	return m
}

// stopWatching returns the times in which the machine could not write a byte to its disk.
func (m *machine) stopWatching(t testing.TB) []span {
	t.Helper()
	m.stop()
	must(t, m.err)
	return m.stalls
}

func TestOverlapCountsOnlyWhatIsShared(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	stalls := []span{{at(0), at(2)}, {at(4), at(5)}, {at(9), at(12)}, {at(20), at(30)}}
	if got, want := overlap(span{at(1), at(10)}, stalls), 3*time.Second; got != want {
		t.Errorf("overlap is %v, want %v: one second of each of the first three", got, want)
	}
}

// clientOfNodes returns a client that knows these nodes, in this order.
func clientOfNodes(t *testing.T, nodes ...*cluster.Node) *client.Client {
	t.Helper()
	var cfg client.Config
	for _, n := range nodes {
		cfg.Servers = append(cfg.Servers, n.Addr())
	}
	c, err := client.New(cfg)
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

// clientOf returns a client that knows all nodes and starts with the one with index i.
func clientOf(t *testing.T, c *cluster.Cluster, i int) *client.Client {
	t.Helper()
	var servers []string
	for k, nodes := 0, c.Nodes(); k < len(nodes); k++ {
		servers = append(servers, "http://"+nodes[(i+k)%len(nodes)].Addr())
	}
	users, err := client.New(client.Config{Servers: servers, HTTPClient: c.NewClient()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(users.Close)
	return users
}
