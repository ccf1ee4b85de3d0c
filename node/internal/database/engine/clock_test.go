package engine_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
)

// All sleeps in this file advance the fake clock.

// executeAll runs one transaction for each function, in a single request.
func executeAll(t *testing.T, p *process, isReadOnly bool, runs ...func(*engine.Tx)) {
	t.Helper()
	var transactions []*engine.Transaction
	for _, run := range runs {
		transactions = append(transactions, &engine.Transaction{ReadOnly: isReadOnly, Run: func(tx *engine.Tx) error {
			run(tx)
			return nil
		}})
	}
	p.databases.Engine.Execute(context.Background(), database, transactions)
	for _, transaction := range transactions {
		wantError(t, transaction.Err, nil)
	}
}

func TestEachTransactionOfARoundHasTheCurrentTime(t *testing.T) {
	for _, isReadOnly := range []bool{false, true} {
		withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
			keys := w.storeCold(4, 0)
			w.makeCold(coldPrefix, func() { time.Sleep(3 * time.Millisecond) })
			p := w.all()[0]
			var runs []func(*engine.Tx)
			for i, pause := range []time.Duration{300 * time.Microsecond, 900 * time.Microsecond, 5 * time.Millisecond, 0} {
				check := func(tx *engine.Tx) {
					want, _ := p.Replica.ClusterTime()
					if got, isKnown := tx.Time(); !got.Equal(want) || !isKnown {
						t.Errorf("read-only %t, step %d: the time is off by %v, known: %t", isReadOnly, i, got.Sub(want), isKnown)
					}
				}
				paused := func(*engine.Tx) { time.Sleep(pause) }
				waitsForDisk := func(tx *engine.Tx) { tx.Get(keys[i]) }
				runs = append(runs, check, paused, check, waitsForDisk, check)
			}
			executeAll(t, p, isReadOnly, runs...)
		})
	}
}

func TestAKeyThatExpiresDuringARoundIsGoneForLaterTransactions(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		p := w.all()[0]
		var ends time.Time
		executeAll(t, p, false, func(tx *engine.Tx) {
			now, _ := tx.Time()
			ends = now.Add(time.Second).Truncate(time.Millisecond)
			v := text("value")
			v.Ends = ends.UnixMilli()
			tx.Put(checkedKey, v)
		})
		now, _ := p.Replica.ClusterTime()
		time.Sleep(ends.Sub(now) - 500*time.Millisecond)
		var before, after bool
		executeAll(t, p, false,
			func(tx *engine.Tx) { before = tx.Get(checkedKey).Exists },
			func(*engine.Tx) {
				now, _ := p.Replica.ClusterTime()
				time.Sleep(ends.Sub(now))
			},
			func(tx *engine.Tx) { after = tx.Get(checkedKey).Exists })
		if !before || after {
			t.Errorf("the key existed before its expiry time: %t, and at that time: %t", before, after)
		}
	})
}
