package redisimport

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/keyfile"
)

const (
	// chunkBytes limits the memory usage of the members in one transaction.
	chunkBytes = 512 << 10
	// stagingBufferBytes limits the members that are sorted together before they are written.
	stagingBufferBytes = 32 << 20
	// stagingTTL is how many seconds a temporary key outlives its last chunk.
	stagingTTL = "600"
	// discardTimeout limits the attempt to delete a temporary key.
	discardTimeout = 2 * time.Second
)

var errStagingLost = failed("its temporary key was deleted or changed during the copy")

// staging writes a large collection in chunks to a temporary key, and then renames that key, so
// that applications never see a part of the collection.
//
// Each step watches the temporary key and checks its length before it runs a transaction. The length
// reveals whether an attempt with an unknown outcome was applied, and whether the key was evicted.
// WATCH prevents an attempt that was delayed from being applied after its retry.
type staging struct {
	writer *writer
	record *record
	name   string // of the temporary key; empty if there is none
	length int64  // of the temporary key
}

// flush writes the record's buffered members.
func (s *staging) flush(ctx context.Context) error {
	if err := s.start(ctx); err != nil {
		return err
	}
	members := s.record.members
	s.record.members = nil
	s.record.memory = 0
	if !s.isOrdered() {
		sortByPage(members)
	}
	for limit := len(members); len(members) > 0; {
		n := 0
		for size := int64(0); n < min(limit, len(members)) && size < chunkBytes; n++ {
			size += memoryOf(members[n])
		}
		err := s.writer.retry(ctx, func() error { return s.writeChunk(members[:n]) })
		rejection, _ := errors.AsType[redis.ServerError](err)
		switch {
		case err == nil:
			members = members[n:]
		case rejection.Code() == "TOOLARGE" && n > 1: // the limit depends on the pages that a chunk changes
			limit = n / 2
		default:
			return asOutcome(err)
		}
	}
	return nil
}

// sortByPage makes each chunk change few pages of a database. In the order of the source,
// every member would rewrite a page of its own.
func sortByPage(members []member) {
	type ranked struct {
		order  uint64
		index  int // a member that was read twice keeps its later value
		member member
	}
	all := make([]ranked, len(members))
	for i, m := range members {
		all[i] = ranked{keyfile.PageOrder(m[0]), i, m}
	}
	slices.SortFunc(all, func(a, b ranked) int { return cmp.Or(cmp.Compare(a.order, b.order), a.index-b.index) })
	for i, r := range all {
		members[i] = r.member
	}
}

// start chooses the temporary name. It begins like the key, so the same permissions apply.
func (s *staging) start(ctx context.Context) error {
	if s.name != "" {
		return nil
	}
	name := s.writer.Prefix + s.record.name
	if s.writer.IfAbsent {
		if err := s.writer.retry(ctx, func() error { return s.writer.watchAbsent(name) }); err != nil {
			return asOutcome(err)
		}
	}
	s.name = name[:min(len(name), MaxName/2)] + "SnakesCopy" + rand.Text()
	return nil
}

// isOrdered reports whether members are appended, so that repeating a chunk would duplicate them.
func (s *staging) isOrdered() bool { return dataTypes[s.record.kind].scan == "" }

func (s *staging) lengthCommand(name string) []string {
	return []string{dataTypes[s.record.kind].length, name}
}

// watchLength watches only the temporary key, and returns its length.
func (s *staging) watchLength() (int64, error) {
	return lastInteger(s.writer.doAll([]string{"UNWATCH"}, []string{"WATCH", s.name}, s.lengthCommand(s.name)))
}

func (s *staging) writeChunk(members []member) error {
	length, err := s.watchLength()
	switch added := s.record.lengthOf(members...); {
	case err != nil:
		return err
	case s.isOrdered() && added > 0 && length == s.length+added: // an earlier attempt was applied
		s.length = length
		return nil
	case length < s.length || s.isOrdered() && length != s.length:
		return errStagingLost
	}
	commands := s.record.addCommands(s.name, members)
	commands = append(commands, []string{"EXPIRE", s.name, stagingTTL}, s.lengthCommand(s.name))
	replies, err := s.writer.transact(commands)
	if length, err = lastInteger(replies, err); err == nil {
		s.length = length
	}
	return err
}

// finish writes the remaining members, replaces the key and returns its outcome.
func (s *staging) finish(ctx context.Context) error {
	if err := s.flush(ctx); err != nil {
		return err
	}
	name := s.writer.Prefix + s.record.name
	wasSent := false
	err := s.writer.retry(ctx, func() error {
		length, err := s.watchLength()
		isRenamed := err == nil && length == 0 && wasSent && s.length > 0
		if isRenamed {
			length, err = lastInteger(s.writer.doAll(s.lengthCommand(name)))
		}
		switch {
		case err != nil || length != s.length:
			return cmp.Or[error](err, errStagingLost)
		case isRenamed:
			return nil
		}
		wasSent = true
		return s.rename(name)
	})
	if err == nil {
		s.name = ""
	}
	return asOutcome(err)
}

func (s *staging) rename(name string) error {
	if s.writer.IfAbsent {
		if err := checkAbsent(s.writer.doAll([]string{"WATCH", name}, []string{"EXISTS", name})); err != nil {
			return err
		}
	}
	commands := [][]string{{"RENAME", s.name, name}, {"PERSIST", name}}
	_, err := s.writer.transact(append(commands, s.record.finalCommands(name)...))
	return err
}

// discard deletes the temporary key, if there is one, even if ctx is cancelled.
func (s *staging) discard(ctx context.Context) {
	if s.name == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	s.writer.close()
	defer s.writer.close()
	if s.writer.connect(ctx) == nil {
		_, _ = s.writer.conn.do("UNLINK", s.name) // if this fails, the key expires
	}
}

// asOutcome returns the outcome of a write, or else its error.
func asOutcome(err error) error {
	if o, isOutcome := outcomeOf(err); isOutcome {
		return o
	}
	return err
}

// lastInteger returns the last item of a reply as an integer.
func lastInteger(reply []string, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	if len(reply) == 0 {
		return 0, fmt.Errorf("%w: expected an integer", redis.ErrProtocol)
	}
	return strconv.ParseInt(reply[len(reply)-1], 10, 64)
}
