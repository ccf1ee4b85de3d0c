package executor

import (
	"slices"

	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/redis/command"
)

const (
	// smallCollection is the size of the JSON up to which decoding needs no reservation.
	smallCollection = 2 << 10
	// lookupShare is the fraction of a collection that a lookup is expected to return at most, on average.
	lookupShare = 16
)

// withMembers calls apply, which may decode the entry of key, and encodes the result. For a large
// collection it uses the cache, and reserves the memory for the members, which can take twenty times as
// much as the JSON.
//
// It may wait even inside an update, because the other holders only need the CPU to finish.
func (e *Executor) withMembers(key string, entry *command.Entry, apply func() error) error {
	isLarge := func() bool { return entry.Type != collection.String && len(entry.Value) > smallCollection }
	var base *command.Decoded
	if isLarge() {
		base = e.Cache.reuse(key, entry)
		held := entry.DecodedSize()
		if err := e.Decoding.Admit(held); err != nil {
			return err
		}
		defer e.Decoding.Release(held)
	}
	if err := apply(); err != nil {
		return err
	}
	entry.Encode()
	if entry.Type != collection.String && e.OnCollection != nil {
		e.OnCollection(key, int64(len(entry.Value)))
	}
	if isLarge() {
		if result := entry.Share(); result != nil {
			e.Cache.put(key, result, base)
		}
	}
	return nil
}

// estimateReply returns the expected size of a step's reply, before the step is counted in t. size is that
// of the value.
//
// Most commands on a collection return a small part of it. If each counted as the whole, a pipeline on a
// large collection would be split into batches of one command, which would each decode it.
func (e *Executor) estimateReply(t *task, step Step, size int64) int64 {
	switch {
	case step.has(command.ShortReply):
		return 0
	case !step.has(command.Decodes) || !t.decodes:
		return size
	case e.commandKind != Read: // all updates together return each member at most once
		return 0
	case step.IsLookup:
		return size / lookupShare
	}
	return size
}

// coverReplies reserves the memory for replies that list the members of collections, which can be much
// larger than estimated. Reads fail if there is not enough. Writes keep their replies, because they have
// taken effect.
func (e *Executor) coverReplies(tasks []*task) {
	if !slices.ContainsFunc(tasks, func(t *task) bool { return t.decodes }) {
		return
	}
	if err := e.Pipeline.Replies.Cover(); err != nil && !tasks[0].writes && tasks[0].guard == nil {
		failAll(tasks, err)
	}
}
