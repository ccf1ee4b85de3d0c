package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/version"
)

// Inspection describes every member's copy of one key.
type Inspection struct {
	Key string
	// Winner is the newest version found, or zero if there is none. Reads at a sufficiently high
	// level return it.
	Winner version.Version
	// Why explains to users why Winner is the newest version.
	Why string
	// Copies has one element per member, including learners, sorted by id.
	Copies []Copy
}

// Copy describes one member's record of a key.
type Copy struct {
	ID, Name string
	State    CopyState
	// Version is set if State is CopyPresent or CopyDeleted. Size and Checksum, the CRC-32C of the
	// value, are set if State is CopyPresent.
	Version  version.Version
	Size     int64
	Checksum uint32
	// Err is the cause if State is CopyDamaged or CopyUnreachable.
	Err error
}

// CopyState is the state of a Copy. Its values are part of the API.
type CopyState string

// The states of a Copy.
const (
	CopyPresent     CopyState = "present"
	CopyAbsent      CopyState = "absent"      // the member has no record
	CopyDeleted     CopyState = "deleted"     // the member has a tombstone
	CopyDamaged     CopyState = "damaged"     // the record exists but is unreadable
	CopyUnreachable CopyState = "unreachable" // no response, or an invalid one
)

// Inspect fetches the record of key, including its value, from every member, even from those that
// are not live. It repairs nothing. A member that does not respond within DefaultSilence is
// reported as unreachable. The error wraps ErrBadKey, ErrClosed or the error of ctx. Inspect is
// safe for concurrent use.
func (c *Coordinator) Inspect(ctx context.Context, key string) (Inspection, error) {
	if err := c.enterFor("inspect", kv.ValidKey(key)); err != nil {
		return Inspection{}, err
	}
	defer c.leave()

	view := c.sender.Members().View()
	limited, cancel := context.WithTimeout(ctx, kv.DefaultSilence)
	defer cancel()
	in := Inspection{Key: key, Copies: make([]Copy, len(view.Members))}
	var all sync.WaitGroup
	for i, m := range view.Members {
		all.Go(func() {
			in.Copies[i] = c.inspectMember(ctx, limited, key, m)
		})
	}
	all.Wait()
	if err := ctx.Err(); err != nil {
		return Inspection{}, fmt.Errorf("inspect: %w", err)
	}
	in.Winner, in.Why = findWinner(in.Copies)
	return in, nil
}

// inspectMember fetches one member's copy. ctx is the caller's context, and limited adds the
// timeout.
func (c *Coordinator) inspectMember(ctx, limited context.Context, key string, m quorum.Member) Copy {
	sent := time.Now()
	record, err := c.fetchFrom(limited, m.ID, key)
	if ctx.Err() == nil && !c.sender.IsSelf(m.ID) {
		c.sender.Report(m.ID, sent, err)
	}
	found := Copy{ID: m.ID, Name: cmp.Or(m.Name, m.ID), Err: err}
	switch {
	case errors.Is(found.Err, kv.ErrNotFound):
		found.State = CopyAbsent
		found.Err = nil
	case errors.Is(found.Err, kv.ErrDamaged):
		found.State = CopyDamaged
	case found.Err != nil:
		found.State = CopyUnreachable
	case record.Deleted:
		found.State = CopyDeleted
		found.Version = record.Version
	default:
		found.State = CopyPresent
		found.Version = record.Version
		found.Size = int64(len(record.Value))
		found.Checksum = crc32.Checksum(record.Value, crc32.MakeTable(crc32.Castagnoli))
	}
	return found
}

// findWinner returns the newest version among copies, and an explanation for users.
func findWinner(copies []Copy) (winner version.Version, why string) {
	isUnknown := func(c Copy) bool { return c.State == CopyDamaged || c.State == CopyUnreachable }
	known := slices.DeleteFunc(slices.Clone(copies), isUnknown)
	slices.SortFunc(known, func(a, b Copy) int { return b.Version.Compare(a.Version) })
	if len(known) == 0 || known[0].Version.IsZero() {
		why = fmt.Sprintf("%d of %d members responded and none has a record of the key", len(known), len(copies))
	} else {
		newest := known[0]
		winner = newest.Version
		others := slices.DeleteFunc(known, func(c Copy) bool { return c.Version == winner })
		holders := len(known) - len(others)
		why = fmt.Sprintf("%d of %d members hold it; %s", holders, len(copies), explainOrder(winner, others))
		if newest.State == CopyDeleted {
			why += "; it is a deletion, so the key has no value"
		}
	}
	if unknown := len(copies) - len(known); unknown > 0 {
		why += fmt.Sprintf("; the copies of %d are unknown and may be newer", unknown)
	}
	return winner, why
}

// explainOrder explains why winner is newer than others, which are sorted newest first.
func explainOrder(winner version.Version, others []Copy) string {
	switch {
	case len(others) == 0, others[0].Version.IsZero():
		return "no other version was found"
	case winner.Timestamp != others[0].Version.Timestamp:
		return "its timestamp is the highest"
	case winner.Origin != others[0].Version.Origin:
		return "another version has the same timestamp but a lower origin"
	}
	return "another version has the same timestamp and origin but a lower counter"
}
