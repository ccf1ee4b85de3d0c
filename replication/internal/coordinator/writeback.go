package coordinator

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/request"
	"github.com/protocol7/snakes/replication/version"
)

// These limit one call of a write-back to a replica.
const (
	writeBackBytes   = 768 << 10
	writeBackRecords = 1000
)

// WriteBack stores records that an atomic database has committed, and waits until as many replicas as level
// needs have them or later write-backs. Each version must have a timestamp from version.WriteBackAt.
// WriteBack sets the dots, and the caller must not modify records afterwards.
//
// The Deadline of ctx must count from a time at which the records were current. A much later write-back
// could resurrect a key whose tombstone has been collected. The errors are those of Put.
func (c *Coordinator) WriteBack(ctx context.Context, records []kv.Record, level quorum.Level) (kv.Receipt, error) {
	if err := c.enterFor(request.OpPut, nil); err != nil {
		return kv.Receipt{}, err
	}
	defer c.leave()
	var retries transientRetry
	for {
		n := 0
		for size := 0; n < min(len(records), writeBackRecords) && size < writeBackBytes; n++ {
			size += len(records[n].Value)
		}
		began := time.Now()
		receipt, err := c.writeBackBatch(ctx, records[:n], level)
		if err != nil && retries.shouldRetry(ctx, c, began, err) {
			continue
		}
		records = records[n:]
		if err != nil || len(records) == 0 {
			return receipt, err
		}
	}
}

func (c *Coordinator) writeBackBatch(ctx context.Context, records []kv.Record, level quorum.Level) (kv.Receipt, error) {
	// Full disks are asked to use their headroom only if the write-back needs them.
	r := c.sender.NewRequest(opFor(c.Writable() != nil), level)
	r.Op = request.OpPut
	r.TransferTime = kv.TransferTime(request.SizeOf(records))
	if err := r.CheckStart(); err != nil {
		return r.Receipt(version.Version{}), err
	}
	if kv.DeadlineOf(ctx).HasPassed() {
		return r.Receipt(version.Version{}), r.QuorumError(kv.WrittenNo, kv.ErrDeadline)
	}
	c.assignDots(records)
	r.Start()
	defer r.Stop()
	for i, m := range r.Quorum().View.Members {
		if vote := r.VoteOf(i); vote != nil && m.Live && vote.State == quorum.NotAsked {
			r.SendRecords(vote, records)
		}
	}
	for {
		switch r.Result() {
		case quorum.VoteWon:
			return r.Receipt(version.Version{}), nil
		case quorum.VoteLost:
			return r.Receipt(version.Version{}), r.QuorumError(kv.WrittenUnknown, nil)
		}
		if err := r.AwaitLevel(ctx, handleWriteBackReply); err != nil {
			return r.Receipt(version.Version{}), r.QuorumError(kv.WrittenUnknown, err)
		}
	}
}

// assignDots completes the versions of records. A record that this node already has keeps its version, so
// that repeating a write-back changes no ETag and wakes no watch.
func (c *Coordinator) assignDots(records []kv.Record) {
	for i := range records {
		v := &records[i].Version
		if v.Origin != 0 {
			continue
		}
		if current := c.currentVersion(records[i].Key); current.IsSameWrite(*v) {
			v.Dot = current.Dot
		} else {
			v.Dot = c.replica.NextDot()
		}
	}
}

// handleWriteBackReply does not count a replica on which any other kind of record has won.
func handleWriteBackReply(vote *request.Vote, got request.Reply) {
	for i := 0; got.Err == nil && i < len(got.Outcomes); i++ {
		if current := got.Outcomes[i].Current.Version; !current.IsWriteBack() {
			got.Err = &kv.FencedError{Highest: current}
		}
	}
	vote.SetResult(got.Err)
}
