package command

import (
	"bytes"
	"time"

	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/resp"
)

const (
	// restoreTimeout is how long RENAME retries to put a value back, with restorePause between attempts.
	restoreTimeout = 5 * time.Second
	restorePause   = 100 * time.Millisecond
)

// Mover performs the steps of RENAME.
type Mover interface {
	// CheckWrite returns why a new value would be rejected now, for example because of full disks, or nil.
	// It does not block.
	CheckWrite(hasTTL bool) error
	// Update atomically applies a step to the key with the given name, and waits for its reply. size is
	// that of the value that the step writes.
	Update(name []byte, size int, apply ApplyFunc) (reply resp.Reply, mayHaveWritten bool)
	// Restore is like Update, but also writes if the client has abandoned the command.
	Restore(name []byte, size int, apply ApplyFunc) resp.Reply
}

// planRename returns the Plan function of RENAME or, if ifAbsent is set, RENAMENX.
func planRename(ifAbsent bool) func(*Env, [][]byte) Plan {
	return func(_ *Env, args [][]byte) Plan {
		r := &renaming{source: args[1], destination: args[2], ifAbsent: ifAbsent}
		if bytes.Equal(r.source, r.destination) {
			return Plan{Apply: r.leave, Args: args[1:2], Width: 1, Join: joinOne, ReadOnly: true}
		}
		return Plan{Move: r.run, Args: args[1:3], Width: 1, Reply: ErrCrossSlot.Reply()}
	}
}

// renaming moves a value, with its type and expiry time, between two keys.
//
// No update is atomic across keys, so it first takes the value out of the source and then writes the
// destination. In that order, only one of several concurrent renames of a key succeeds, and a value is
// never duplicated. The price is that the value exists only in this node's memory between the two steps.
//
//	check ──▶ take ──▶ write ──▶ OK
//	            │        ├─ certainly no effect ──▶ put the value back if the source is still absent
//	            └────────┴─ outcome unknown ──────▶ error; the value may be lost
type renaming struct {
	source, destination []byte
	ifAbsent            bool

	taken Entry
}

func (r *renaming) run(m Mover) resp.Reply {
	if r.ifAbsent {
		switch found, _ := m.Update(r.destination, 0, exists); {
		case found.Kind == resp.Error:
			return found
		case found.Integer == 1:
			reply, _ := m.Update(r.source, 0, r.leave)
			return reply
		}
	}
	if reply, _ := m.Update(r.source, 0, r.take(m)); reply.Kind == resp.Error {
		return reply
	}
	reply, mayHaveWritten := m.Update(r.destination, len(r.taken.Value), r.write(r.ifAbsent))
	switch {
	case reply.Kind == resp.Error && mayHaveWritten:
		return resp.Errorf("ERR the source key was deleted, and the destination may or may not have been written: %s", detail(reply))
	case reply.Kind == resp.Error, reply.Integer == 0:
		return r.restore(m, reply)
	case r.ifAbsent:
		return reply
	}
	return resp.OK
}

// leave is the step for a source that keeps its value, because it is the destination or the destination
// of RENAMENX exists.
func (r *renaming) leave(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
	switch {
	case !entry.Exists:
		return errNoSuchKey
	case r.ifAbsent:
		return resp.Number(0)
	}
	return resp.OK
}

// take returns the step that deletes the source, unless its value could not be written again.
func (r *renaming) take(m Mover) ApplyFunc {
	return func(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
		if !entry.Exists {
			return errNoSuchKey
		}
		if err := m.CheckWrite(!entry.Ends.IsZero()); err != nil {
			return errreply.ForRead(err)
		}
		r.taken = *entry
		entry.remove()
		return resp.OK
	}
}

// write returns the step that stores the taken value. Its reply is 0 if ifAbsent prevented that.
func (r *renaming) write(ifAbsent bool) ApplyFunc {
	return func(entry *Entry, _ [][]byte, now time.Time) resp.Reply {
		if ifAbsent && entry.Exists {
			return resp.Number(0)
		}
		*entry = r.taken
		if entry.Changed = true; !entry.Ends.IsZero() {
			entry.setExpiry(entry.Ends, now) // it may have passed in the meantime
		}
		return resp.Number(1)
	}
}

// restore puts the taken value back, and returns outcome if that succeeds.
func (r *renaming) restore(m Mover, outcome resp.Reply) resp.Reply {
	for start := time.Now(); ; time.Sleep(restorePause) {
		switch reply := m.Restore(r.source, len(r.taken.Value), r.write(true)); {
		case errreply.IsRetryable(reply) && time.Since(start) < restoreTimeout:
		case reply.Kind == resp.Error:
			return resp.Errorf("ERR the destination was not written, and the value of the source key may be lost: %s", detail(reply))
		case reply.Integer == 0:
			return resp.Errorf("ERR the destination was not written, and the value is lost because another client has written the source key")
		default:
			return outcome
		}
	}
}

// detail returns the text of an error reply without its code.
func detail(failure resp.Reply) []byte {
	_, text, _ := bytes.Cut(failure.Text, []byte(" "))
	return text
}
