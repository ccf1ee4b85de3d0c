package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

func TestAListingInATransactionDeletesNoExpiredKeys(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		const ttl = 10 * time.Second
		now, _ := n.Replica.ClusterTime()
		n.must(n.run(nil, func(tx *Tx) {
			for i := range 20 * sweepBatch {
				tx.Put(fmt.Sprint("9/k", i), Value{Exists: true, Ends: now.Add(ttl).UnixMilli()})
			}
		}))
		n.must(n.set("value", "live"))
		time.Sleep(ttl + time.Millisecond)
		var listed []replication.Entry
		var before, after int64
		n.must(n.run(nil, func(tx *Tx) {
			listed = nil
			before = tx.Len()
			for span := (replication.Span{Prefix: "9/", After: "9/", Limit: replication.MaxSpan}); span.After != ""; {
				page := tx.List(span)
				listed = append(listed, page.Keys...)
				span.After = page.Next
			}
			after = tx.Len()
		}))
		if len(listed) != 1 || before == 1 || after != before {
			t.Errorf("listed %d keys and left %d of %d, want one listed and all left", len(listed), after, before)
		}
	})
}

// plainSender implements Sender.
type plainSender struct{}

func (plainSender) Name() string     { return "plain" }
func (plainSender) IsBackedUp() bool { return false }

// In a round, the node that deletes the expired keys would overtake each attempt.
func TestASlowListingOfExpiredKeysGetsAnExclusiveRun(t *testing.T) {
	for expired, want := range map[int]bool{10: false, replication.MaxSpan: true} {
		withBackupNode(t, func(t *testing.T, n *backupNode) {
			const ttl = 10 * time.Second
			now, _ := n.Replica.ClusterTime()
			n.must(n.run(nil, func(tx *Tx) {
				for i := range expired {
					tx.Put(fmt.Sprintf("9/%050d", i), Value{Exists: true, Ends: now.Add(ttl).UnixMilli()})
				}
			}))
			time.Sleep(ttl + time.Millisecond)
			var isExclusive bool
			listing := &Transaction{Sender: plainSender{}, Run: func(tx *Tx) error {
				isExclusive = tx.IsExclusive()
				tx.List(replication.Span{Prefix: "9/", Limit: replication.MaxSpan})
				time.Sleep(2 * slowRound)
				return nil
			}}
			n.Engine.Execute(t.Context(), 9, []*Transaction{listing})
			if listing.Err != nil || isExclusive != want {
				t.Errorf("with %d expired keys, the last run was exclusive: %t; error: %v", expired, isExclusive, listing.Err)
			}
		})
	}
}
