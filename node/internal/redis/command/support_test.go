package command

import (
	"bytes"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// fakeTx is a Tx on entries in memory. It cannot rename.
type fakeTx struct {
	Tx
	entryOf func(key int) *Entry
	now     time.Time
	// afterStep, unless nil, is called after each step.
	afterStep func()
}

// txOnOne returns a transaction in which all keys refer to entry.
func txOnOne(entry *Entry, now time.Time) fakeTx {
	return fakeTx{entryOf: func(int) *Entry { return entry }, now: now}
}

// applyToOne executes a command whose keys all refer to entry.
func (c *Command) applyToOne(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	switch {
	case c.Apply != nil:
		return c.Apply(entry, args, now)
	case c.Keyless != nil:
		return c.Keyless(args, now)
	}
	return c.Run(txOnOne(entry, now), args)
}

// transactLine executes a command on several keys. afterStep may be nil.
func transactLine(entries map[string]*Entry, line string, afterStep func()) resp.Reply {
	args := bytes.Fields([]byte(line))
	c, _ := Find(args[0])
	keys, _ := c.Keys(args)
	entryOf := func(key int) *Entry { return entries[string(keys[key])] }
	return c.Run(fakeTx{entryOf: entryOf, now: time.Now(), afterStep: afterStep}, args)
}

func (fakeTx) CheckKeys() resp.Reply { return resp.Reply{} }

func (fakeTx) CheckDatabase(int) resp.Reply { return resp.Reply{} }

func (tx fakeTx) Apply(key int, apply ApplyFunc, args [][]byte) resp.Reply {
	if tx.afterStep != nil {
		defer tx.afterStep()
	}
	return apply(tx.entryOf(key), args, tx.now)
}

func (tx fakeTx) ApplyAs(_ Traits, key int, apply ApplyFunc, args [][]byte) resp.Reply {
	return tx.Apply(key, apply, args)
}
