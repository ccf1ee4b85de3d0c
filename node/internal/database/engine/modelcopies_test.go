package engine_test

import (
	"context"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// rejectKey makes p miss all records of a key, and no others.
func (p *process) rejectKey(key string) {
	p.w.losesPulls.Store(true)
	p.beforeApply.Store(new(func(r replication.Record) error {
		if r.Key == key {
			return errRefused
		}
		return nil
	}))
}

// These are the steps of WAIT. In the database, one member stores every head, but no write-back.
func TestAMemberCountsAsACopyOnlyOnceItHasTheWrite(t *testing.T) {
	for _, key := range []string{"9/key", "ordinary"} {
		check(t, func(w *world) {
			w.create()
			time.Sleep(10 * time.Second) // for the pulls that follow the contended creation
			p, lagging := w.all()[0], w.all()[2]
			lagging.rejectKey(key)
			if key == "ordinary" {
				must(p.Write(p.life, replication.Write{Key: key, Level: replication.LevelQuorum}))
			} else {
				must(w.increment(p, key, 0))
				must(0, p.databases.Engine.WriteBackAll(p.life, database))
			}
			writes := must(p.AcknowledgedWrites(p.life))
			time.Sleep(2 * time.Second) // so that the next write gets a later head
			must(w.increment(p, "9/later", 0))
			count := func() int {
				ctx, cancel := context.WithTimeout(p.life, 10*time.Second)
				defer cancel()
				return p.AwaitCopies(ctx, writes, 3)
			}
			if got := count(); got != 2 {
				w.report(lostWrite, "%s has %d copies while a member lacks it, want 2", key, got)
			}
			headKey := head.Key(database)
			if must(lagging.memory.Lookup(headKey)).Version != must(p.memory.Lookup(headKey)).Version {
				w.report(stuck, "the member lacks the latest head")
			}
			lagging.beforeApply.Store(nil)
			w.losesPulls.Store(false)
			got := count()
			if _, err := lagging.memory.Lookup(key); got != 3 || err != nil {
				w.report(stuck, "%s has %d copies after the member has recovered, want 3: %v", key, got, err)
			}
		})
	}
}

func TestALaterHeadDoesNotCountAsAcknowledgement(t *testing.T) {
	check(t, func(w *world) {
		_, sender := w.startForwarding()
		sender.interceptBatch.Store(new(func(deliver deliverFunc) ([]byte, error) {
			must(deliver())
			return nil, errRefused // the sender learns the outcome from the head that ends the term
		}))
		write := &portable{request: "write", run: func(tx *engine.Tx) []string {
			tx.Put("9/key", text("v"))
			return nil
		}}
		w.portables.Store(write.request, write)
		forwarded := &engine.Transaction{Keys: noKeys, Portable: write}
		must(0, w.execute(sender, forwarded))
		if got := forwarded.Receipt.Acks; got != 2 {
			w.report(lostWrite, "got %d acknowledgements, want 2", got)
		}
	})
}
