//go:build system && linux

package endurance

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

const (
	sessionDB = "1"
	queueDB   = "2"
	lockDB    = "3"
	cacheDB   = "4"
	cartDB    = "20"

	// keyLength makes few keys fill the index. entryBytes is less than the memory of such a key.
	keyLength  = 230
	entryBytes = 300
	// pace is the time from one step of an application to the next.
	pace = 500 * time.Millisecond
	// batchSize is the number of keys that a step creates.
	batchSize = 16
	largeJob  = 2_000_000
)

// applications has the name of each database's token. The other databases use the admin token.
var applications = map[string]string{
	sessionDB: "sessions", queueDB: "jobs", lockDB: "locks", cacheDB: "cache", cartDB: "carts",
}

// workload runs the applications, and remembers what the cluster has acknowledged.
type workload struct {
	*testbed
	healthy []int
	stops   []func()
	serial  atomic.Int64
	churned atomic.Int64 // the keys that were created and are not meant to stay
	// isStrict is set once the clients of the healthy nodes may get no more errors.
	isStrict atomic.Bool

	expected sync.Map // the value of each storedKey, or "" after a delete
	queued   sync.Map // the length of each job, by id
	received sync.Map // the same for the jobs that the worker has received
}

type storedKey struct{ db, key string }

// startWorkload starts all applications on the nodes other than victim. That node gets sessions too, which
// may fail.
func (b *testbed) startWorkload(victim int) *workload {
	w := &workload{testbed: b}
	for i := range b.Nodes() {
		if i != victim {
			w.healthy = append(w.healthy, i)
		}
	}
	w.fillCache()
	var holders atomic.Int64
	for _, node := range w.healthy {
		w.repeat(w.sessions(node, sessionDB, batchSize))
		w.repeat(w.sessions(node, cartDB, batchSize))
		w.repeat(w.lock(node, &holders))
	}
	for _, db := range []string{sessionDB, cartDB} {
		step := w.sessions(victim, db, 2)
		w.repeat(func() error {
			_ = step() // the step still checks all acknowledged writes
			return nil
		})
	}
	first := w.healthy[0]
	last := w.healthy[2]
	w.repeat(w.producer(first))
	w.repeat(w.worker(last))
	w.repeat(w.cache(w.healthy[1], batchSize))
	w.repeat(w.messages(first, last))
	w.repeat(w.watch(last, first))
	b.t.Cleanup(w.stop)
	return w
}

func (w *workload) repeat(step func() error) {
	stop := cluster.Repeat(0, func() {
		started := time.Now()
		isStrict := w.isStrict.Load()
		if err := step(); err != nil && isStrict && w.t.Context().Err() == nil {
			w.t.Errorf("%s: %v", time.Now().Format(time.TimeOnly), err)
		}
		time.Sleep(pace - time.Since(started))
	})
	w.stops = append(w.stops, stop)
}

func (w *workload) stop() {
	var stopping sync.WaitGroup
	for _, stop := range w.stops {
		stopping.Go(stop)
	}
	stopping.Wait()
	w.stops = nil
}

func (w *workload) newKey() string { return fmt.Sprintf("%0*d", keyLength, w.serial.Add(1)) }

// create stores count new keys with the value "v".
func (w *workload) create(c *connection, count int) (keys []string, err error) {
	command := []string{"MSET"}
	for range count {
		key := w.newKey()
		keys = append(keys, key)
		command = append(command, key, "v")
	}
	if _, err = c.do(command...); err == nil {
		w.churned.Add(int64(count))
	}
	return keys, err
}

// sessions creates and deletes keys. In each step one more key expires, and in every tenth step one stays.
func (w *workload) sessions(node int, db string, count int) func() error {
	c := w.connect(node, db)
	steps := 0
	return func() error {
		keys, err := w.create(c, count)
		if err != nil {
			return err
		}
		steps++
		if steps%10 == 0 {
			w.expected.Store(storedKey{db, keys[0]}, "v")
			keys = keys[1:]
		}
		if _, err := c.do(append([]string{"DEL"}, keys...)...); err != nil {
			return err
		}
		w.expected.Store(storedKey{db, keys[0]}, "")
		_, err = c.do("SET", w.newKey(), "v", "EX", "1")
		return err
	}
}

// fillCache writes more keys than the cache may keep, so that it evicts from the start.
func (w *workload) fillCache() {
	step := w.cache(0, w.capacity()/30)
	for range 10 {
		w.Await(patience, "the cache accepts keys", step)
	}
}

func (w *workload) cache(node, count int) func() error {
	c := w.connect(node, cacheDB)
	return func() error {
		_, err := w.create(c, count)
		return err
	}
}

// capacity returns more than the number of keys that the index of a member holds.
func (b *testbed) capacity() int {
	view, err := b.members(0)
	cluster.Must(b.t, err)
	return int(view.Index.Limit / entryBytes)
}

// lock takes and releases a lock. After an unknown outcome, the release still frees the lock.
func (w *workload) lock(node int, holders *atomic.Int64) func() error {
	const release = `if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end`
	c := w.connect(node, lockDB)
	owner := strconv.Itoa(node)
	return func() error {
		reply, err := c.do("SET", "lock", owner, "NX", "EX", "30")
		if reply == "OK" {
			if holders.Add(1) > 1 {
				w.t.Error("two clients hold the lock")
			}
			time.Sleep(pace / 4)
			holders.Add(-1)
		}
		_, releaseErr := c.do("EVAL", release, "1", "lock", owner)
		return errors.Join(err, releaseErr)
	}
}

func (w *workload) producer(node int) func() error {
	c := w.connect(node, queueDB)
	jobs := 0
	return func() error {
		id := strconv.Itoa(jobs)
		job := id + " "
		if jobs%20 == 0 {
			job += strings.Repeat("j", largeJob)
		}
		jobs++
		_, err := c.do("LPUSH", "waiting", job)
		if err == nil {
			w.queued.Store(id, len(job))
		}
		return err
	}
}

// worker drains the queue. A job stays in a second list until it is done, so an error cannot lose it.
func (w *workload) worker(node int) func() error {
	c := w.connect(node, queueDB)
	return func() error {
		for {
			job, err := c.do("LINDEX", "active", "0")
			if err == nil && job == "" {
				job, err = c.do("BLMOVE", "waiting", "active", "RIGHT", "LEFT", "0.2")
			}
			if job == "" {
				return err
			}
			id, _, _ := strings.Cut(job, " ")
			w.received.Store(id, len(job))
			if _, err := c.do("LREM", "active", "1", job); err != nil {
				return err
			}
		}
	}
}

// messages publishes a message, and waits until a subscriber of another node has received it.
func (w *workload) messages(from, to int) func() error {
	publisher := w.connect(from, "0")
	subscriber := w.connect(to, "0")
	return func() error {
		if subscriber.conn == nil {
			if _, err := subscriber.do("SUBSCRIBE", "news"); err != nil {
				return err
			}
		}
		message := w.newKey()
		reply, err := publisher.do("PUBLISH", "news", message)
		for err == nil && !strings.Contains(reply, message) {
			reply, err = subscriber.do()
		}
		return err
	}
}

// watch writes a key over HTTP, and waits until a watch on another node has delivered the value.
func (w *workload) watch(from, to int) func() error {
	var latest atomic.Value
	var watcher sync.WaitGroup
	w.t.Cleanup(watcher.Wait)
	watcher.Go(func() {
		options := client.Watch{Key: "config", Values: true, Marker: client.Beginning}
		for event, err := range w.clients[to].Watch(w.t.Context(), options) {
			if err != nil && w.t.Context().Err() == nil {
				w.t.Errorf("watch: %v", err)
			}
			if event.Value != nil {
				latest.Store(string(event.Value.Data))
			}
		}
	})
	return func() error {
		ctx, cancel := context.WithTimeout(w.t.Context(), timeout)
		defer cancel()
		value := w.newKey()
		_, err := w.clients[from].Put(ctx, "config", client.Value{Data: []byte(value)}, client.Default)
		for err == nil && latest.Load() != value {
			time.Sleep(20 * time.Millisecond)
			err = ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("write and watch a key: %w", err)
		}
		return nil
	}
}

// checkNothingLost reads the acknowledged keys through the given nodes, and checks that all acknowledged
// jobs have run. The workload must have stopped.
func (w *workload) checkNothingLost(nodes ...int) {
	type group struct{ db, value string }
	groups := make(map[group][]string)
	for key, value := range w.expected.Range {
		g := group{key.(storedKey).db, value.(string)}
		groups[g] = append(groups[g], key.(storedKey).key)
	}
	if len(groups) != 4 {
		w.t.Errorf("got %d groups of keys, want stored and deleted keys in two databases", len(groups))
	}
	for g, keys := range groups {
		want := "0"
		if g.value != "" {
			want = strconv.Itoa(len(keys))
		}
		for _, node := range nodes {
			got, err := w.connect(node, g.db).do(append([]string{"EXISTS"}, keys...)...)
			if got != want {
				w.t.Errorf("n%d finds %s of %d keys in database %s, want %s: %v", node, got, len(keys), g.db, want, err)
			}
		}
	}
	cluster.Must(w.t, w.worker(nodes[0])())
	for id, want := range w.queued.Range {
		if got, _ := w.received.Load(id); got != want {
			w.t.Errorf("job %s: the worker received %v bytes, want %v", id, got, want)
		}
	}
}
