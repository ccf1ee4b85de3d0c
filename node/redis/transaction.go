package redis

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// transaction is what a connection remembers for MULTI and WATCH.
type transaction struct {
	queue  *queue // of the commands since MULTI; nil: there was none
	queued memory // for the words in it
	// watched is the key that must not change before EXEC; nil: there is none.
	watched *watched
	// unguarded is the key of a rejected WATCH, or severalKeys. EXEC aborts unless it is empty.
	unguarded string
	// collected gets what comes of the queue while EXEC carries it out.
	collected *outcome
}

// outcome is what came of a transaction.
type outcome struct {
	replies []resp.Reply
	tasks   []*task
}

// queue has the commands between MULTI and EXEC.
type queue struct {
	commands []queuedCommand
	bytes    int64
	isBroken bool // one of them was refused, so that EXEC refuses all
}

type queuedCommand struct {
	*command.Command
	words [][]byte
}

// tombstoneHorizon is how long after WATCH a missing record proves that the key was not written in
// between. Replicas keep a tombstone for at least twice as long.
const tombstoneHorizon = 5 * time.Minute

// watched is the state of a key at the time of WATCH.
type watched struct {
	key     string
	exists  bool
	version version.Version // of the value or the tombstone; zero if there was no record
	since   time.Time
}

// isSame reports whether the key has not been written since WATCH, given its current record. When in
// doubt it returns false, which only makes the client retry.
func (w *watched) isSame(current replication.Record) bool {
	if current.Version.IsZero() { // never written, or its tombstone has been purged
		return !w.exists && time.Since(w.since) < tombstoneHorizon
	}
	return current.Version == w.version && current.Deleted != w.exists
}

func multi(c *conn, _ [][]byte) resp.Reply {
	if c.queue != nil {
		c.queue.isBroken = true
		return resp.Errorf("ERR MULTI calls can not be nested")
	}
	c.queue = new(queue)
	return resp.OK
}

// enqueue keeps a command for EXEC.
func (c *conn) enqueue(found *command.Command, words [][]byte) {
	size := int64(0)
	kept := make([][]byte, len(words))
	for i, word := range words {
		if kept[i] = word; len(word) <= resp.SmallWord {
			kept[i] = bytes.Clone(word)
		}
		size += int64(len(word)) + wordBytes
	}
	c.queue.bytes += size
	if c.queue.bytes > c.server.maxCommand() {
		c.refuse(resp.Errorf("ERR the commands of a transaction may have %d bytes together", c.server.maxCommand()))
		return
	}
	if c.queue.bytes > resp.SmallWord+c.queued.held {
		if err := c.queued.acquire(c.queue.bytes); err != nil { // more than needed now, to ask rarely
			c.refuse(errorReply(err, false))
			return
		}
	}
	c.queue.commands = append(c.queue.commands, queuedCommand{found, kept})
	c.addReply(resp.Reply{Kind: resp.Status, Text: []byte("QUEUED")})
}

// wordBytes is what a word takes beside its text.
const wordBytes = 32

func discard(c *conn, _ [][]byte) resp.Reply {
	if c.queue == nil {
		return resp.Errorf("ERR DISCARD without MULTI")
	}
	c.endTransaction()
	return resp.OK
}

func (c *conn) endTransaction() {
	c.queue, c.watched, c.unguarded = nil, nil, ""
	c.queued.keep(0)
}

// exec carries out what was queued. All that concerns one key takes place at once or not at all. If
// there are several keys, this is so for each of them, unless one was watched: then the client relies
// on more, and gets an error.
func exec(c *conn, _ [][]byte) resp.Reply {
	queue, watched := c.queue, c.watched
	if queue == nil {
		return resp.Errorf("ERR EXEC without MULTI")
	}
	defer c.endTransaction()
	if queue.isBroken {
		return resp.Errorf("EXECABORT Transaction discarded because of previous errors.")
	}
	if c.unguarded != "" {
		return resp.Errorf("EXECABORT Transaction discarded because WATCH was rejected.")
	}
	c.queue = nil
	done := &outcome{replies: make([]resp.Reply, 0, len(queue.commands))}
	c.collected = done
	defer func() { c.collected = nil }()
	hasBarrier := false
	for _, q := range queue.commands {
		hasBarrier = hasBarrier || c.server.handlers[q.Name].isBarrier
		if watched != nil && hasBarrier {
			c.dropTasks()
			return resp.Errorf("CROSSSLOT after WATCH, a transaction can only have commands on the watched key, and not %s", q.Name)
		}
		c.begin(q.Command, q.words)
	}
	if watched != nil {
		if len(c.tasks) > 1 || len(c.tasks) == 1 && c.tasks[0].key != watched.key {
			c.dropTasks()
			return errorReply(errSeveral, true)
		}
		c.taskOf(watched.key).unless = watched
	}
	c.finish(false)
	if len(done.tasks) == 1 && !hasBarrier {
		switch only := done.tasks[0]; {
		case only.isChanged:
			return resp.Reply{Kind: resp.NullArray}
		case only.err != nil:
			return errorReply(only.err, only.writes)
		}
	}
	return resp.List(done.settle()...)
}

// settle returns the replies of a transaction. If a part of it may have been written, client libraries
// must not repeat the rest by themselves.
func (o *outcome) settle() []resp.Reply {
	if slices.ContainsFunc(o.tasks, (*task).mayHaveWritten) {
		for i, r := range o.replies {
			o.replies[i] = unrepeatable(r, someWritten)
		}
	}
	return o.replies
}

// watch has the next transaction do nothing if the key changes before it.
func watch(c *conn, words [][]byte) resp.Reply {
	if c.queue != nil {
		c.queue.isBroken = true
		return resp.Errorf("ERR WATCH inside MULTI is not allowed")
	}
	if err := c.watchKey(words[1:]); err != nil {
		c.rejectWatch(words[1:])
		return errorReply(err, false)
	}
	return resp.OK
}

// watchKey records the state of the one key that names refer to.
func (c *conn) watchKey(names [][]byte) error {
	key, err := c.spell(names[0])
	if err != nil {
		return err
	}
	isOther := func(name []byte) bool { return !bytes.Equal(name, names[0]) }
	switch {
	case slices.ContainsFunc(names[1:], isOther), c.watched != nil && c.watched.key != key:
		return errSeveral
	case c.watched != nil:
		return nil // the first WATCH counts
	}
	since := time.Now()
	_, receipt, err := c.server.Coordinator.Get(context.Background(), key, replication.LevelDefault)
	if err != nil && !errors.Is(err, replication.ErrNotFound) {
		return err
	}
	c.watched = &watched{key, err == nil, receipt.Version, since}
	if c.unguarded == key {
		c.unguarded = "" // the client has retried the WATCH that failed
	}
	return nil
}

// severalKeys is a value of transaction.unguarded that is not a valid key.
const severalKeys = "/"

// rejectWatch makes the next EXEC abort, because the client relies on a guard that it does not have.
func (c *conn) rejectWatch(names [][]byte) {
	key, err := c.spell(names[0])
	if err != nil || len(names) > 1 || c.unguarded != "" && c.unguarded != key {
		key = severalKeys
	}
	c.unguarded = key
}

func unwatch(c *conn, _ [][]byte) resp.Reply {
	c.watched, c.unguarded = nil, ""
	return resp.OK
}
