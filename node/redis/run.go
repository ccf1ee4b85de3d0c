package redis

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

const (
	// maxTogether is how many keys of a batch are read or written side by side.
	maxTogether = 512
	// maxTogetherBytes is how many bytes of values a pipeline reads before its replies are written.
	// maxReplies is how many a single command or transaction may read, unless values are longer.
	maxTogetherBytes = 1 << 20
	maxReplies       = 64 << 20
)

// runTasks carries out all that has been added, and returns the tasks.
func (c *conn) runTasks() []*task {
	done := c.tasks
	if len(done) == 0 {
		return nil
	}
	began := time.Now()
	err := c.reserveReplies()
	for some := range slices.Chunk(done, maxTogether) {
		if err == nil {
			c.runSome(some)
			continue
		}
		for _, t := range some {
			t.fail(err)
		}
	}
	took := time.Since(began)
	for _, t := range done {
		for range t.steps {
			c.server.Metrics.Observe(t.writes, t.err != nil && web.Status(t.err) >= http.StatusInternalServerError, took)
		}
	}
	c.tasks, c.bytes = nil, 0
	clear(c.byKey)
	return done
}

// reserveReplies acquires the memory for the values that are read, until send has written them.
func (c *conn) reserveReplies() error {
	switch {
	case c.bytes <= web.SmallBody:
		return nil
	case c.bytes > c.server.maxReplies():
		return c.server.errLongReplies()
	}
	return c.responses.acquire(c.bytes)
}

func (s *Server) maxReplies() int64 { return max(maxReplies, 2*s.MaxValue) }

func (s *Server) errLongReplies() error {
	return replyError(fmt.Sprintf("ERR the replies would have more than %d bytes; ask for less at a time", s.maxReplies()))
}

// group has the tasks for which the coordinator needs the same operation.
type group struct {
	tasks []*task
	limit *web.Limiter
	run   func(tasks []*task)
}

// runSome runs tasks concurrently.
func (c *conn) runSome(tasks []*task) {
	reads := group{limit: c.server.Limits.Reads, run: c.readAll}
	writes := group{limit: c.server.Limits.Writes, run: c.writeAll}
	for _, t := range tasks {
		if t.writes || t.unless != nil {
			writes.tasks = append(writes.tasks, t)
		} else {
			reads.tasks = append(reads.tasks, t)
		}
	}
	var running sync.WaitGroup
	defer running.Wait()
	if len(writes.tasks) == 0 {
		c.runGroup(reads)
		return
	}
	if len(reads.tasks) > 0 {
		running.Go(func() { c.runGroup(reads) })
	}
	c.runGroup(writes)
}

// writeAll runs tasks that may write. It reads the clock only now, so that the wait for admission does
// not shorten a TTL.
func (c *conn) writeAll(tasks []*task) {
	now, isKnown := c.server.now()
	var blind, updates []*task
	for _, t := range tasks {
		if t.unless == nil && c.overwrites(t, now) {
			blind = append(blind, t)
		} else {
			updates = append(updates, t)
		}
	}
	if len(blind) == 0 {
		c.changeAll(updates)
		return
	}
	var running sync.WaitGroup
	defer running.Wait()
	if len(updates) > 0 {
		running.Go(func() { c.changeAll(updates) })
	}
	c.overwriteAll(blind, isKnown)
}

// runGroup carries out the tasks of g once the limit admits them.
func (c *conn) runGroup(g group) {
	failAll := func(err error) {
		for _, t := range g.tasks {
			t.fail(err)
		}
	}
	cost := int64(0)
	for _, t := range g.tasks {
		cost += g.limit.Cost(t.size)
	}
	if err := c.server.acquire(g.limit, cost); err != nil {
		failAll(err)
		return
	}
	defer g.limit.Release(cost)
	if g.limit == c.server.Limits.Writes { // it adapts to how fast the disks are
		defer g.limit.Observe(cost, time.Now())
	}
	defer c.server.recoverFrom(func() { failAll(web.ErrInternal) })
	g.run(g.tasks)
}

// readAll answers tasks that change nothing.
func (c *conn) readAll(tasks []*task) {
	keys := make([]string, len(tasks))
	for i, t := range tasks {
		keys[i] = t.key
	}
	results := c.server.Coordinator.GetAll(context.Background(), keys, c.level)
	now := c.server.clock()
	for i, found := range results {
		if found.Err != nil && !errors.Is(found.Err, replication.ErrNotFound) {
			tasks[i].fail(found.Err)
			continue
		}
		entry := c.server.entryOf(found.Record)
		if err := c.apply(tasks[i], &entry, now); err != nil {
			tasks[i].fail(err)
		}
	}
}

// overwrites reports whether the first step stores a value whatever there was before, so that the
// result of all steps is known. Then it carries them out, and t.next is what to write.
func (c *conn) overwrites(t *task, now time.Time) bool {
	if !storesAnyway(t.steps[0].words) {
		return false
	}
	entry := c.server.entryOf(replication.Record{})
	if c.apply(t, &entry, now) != nil || t.steps[0].reply.Kind == resp.Error { // later steps need the current value
		return false
	}
	t.next = c.server.recordOf(&entry, new(command.Entry), replication.Record{})
	t.next.Key = t.key
	return true
}

// storesAnyway reports whether a command is a SET without conditions, or does the same.
func storesAnyway(words [][]byte) bool {
	is := func(word []byte, text string) bool {
		return len(word) == len(text) && bytes.EqualFold(word, []byte(text))
	}
	switch {
	case is(words[0], "set"), is(words[0], "mset"):
		return len(words) == 3 || len(words) == 5 && (is(words[3], "ex") || is(words[3], "px"))
	}
	return is(words[0], "setex") || is(words[0], "psetex")
}

// overwriteAll writes what overwrites has prepared.
func (c *conn) overwriteAll(tasks []*task, isKnown bool) {
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t *task) bool {
		isTimeless := !isKnown && t.next.Ends != 0
		if isTimeless {
			t.fail(replication.ErrTimeless)
		}
		return isTimeless
	})
	records := make([]replication.Record, len(tasks))
	for i, t := range tasks {
		records[i] = t.next
	}
	for i, done := range c.server.Coordinator.WriteAll(context.Background(), records, replication.LevelDefault) {
		t := tasks[i]
		if t.receipt, t.isWritten = done.Receipt, done.Err == nil; done.Err != nil {
			t.fail(done.Err)
		}
	}
}

// changeAll carries out tasks that depend on the current value.
func (c *conn) changeAll(tasks []*task) {
	var running sync.WaitGroup
	defer running.Wait()
	for i, t := range tasks {
		change := func() {
			defer c.server.recoverFrom(func() { t.fail(web.ErrInternal) })
			if err := c.change(t); err != nil {
				t.fail(err)
			}
		}
		if i < len(tasks)-1 {
			running.Go(change)
		} else {
			change()
		}
	}
}

// change carries out all steps of t at once, or none of them.
func (c *conn) change(t *task) (err error) {
	var refused error
	t.receipt, err = c.server.Coordinator.Update(context.Background(), t.key, replication.LevelDefault, func(current replication.Record) (next replication.Record, write bool) {
		refused = nil
		if t.isChanged = t.unless != nil && !t.unless.isSame(current); t.isChanged {
			return current, false
		}
		now, isKnown := c.server.now() // the update may have waited seconds for its key
		before := c.server.entryOf(current)
		entry := before
		if refused = c.apply(t, &entry, now); refused != nil || !entry.Changed {
			return current, false
		}
		next = c.server.recordOf(&entry, &before, current)
		if !isKnown && next.Ends != 0 && next.Ends != current.Ends {
			refused = replication.ErrTimeless
			return current, false
		}
		return next, true
	})
	if _, isSame := errors.AsType[*replication.ConditionError](err); isSame {
		return refused
	}
	if p, hasPanicked := errors.AsType[*replication.PanicError](err); hasPanicked {
		c.server.logPanic(p.Value, p.Stack)
	}
	t.isWritten = err == nil
	return err
}
