package engine_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

func staleKey(i int) string { return fmt.Sprint("9/stale", i) }

// withStaleNode runs a test with a node that has missed count values of the given size, and cannot pull them. fetched
// returns the number of values that nodes have fetched since.
func withStaleNode(t *testing.T, count, size int, test func(t *testing.T, w *world, p *process, fetched func() int)) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		writer, stale := w.all()[0], w.all()[1]
		w.losesPulls.Store(true)
		w.locked(func() { w.cut = [2]string{stale.id, ""} })
		value := text(strings.Repeat("v", size))
		batch := (1 << 20) / size
		for first := 0; first < count; first += batch {
			wantError(t, w.doOn(writer, false, func(_ *process, tx *engine.Tx) error {
				for i := first; i < min(count, first+batch); i++ {
					tx.Put(staleKey(i), value)
				}
				return nil
			}), nil)
		}
		time.Sleep(15 * time.Second) // until the head is empty and no write is in flight, on the fake clock
		w.locked(func() { w.cut = [2]string{} })
		w.await(stuck, func() error { return w.setOn(stale, otherKey, "back") })
		w.latency.Store(int64(time.Millisecond))
		w.locked(func() { w.counts["fetched values"] = 0 })
		test(t, w, stale, func() (n int) {
			w.locked(func() { n = w.counts["fetched values"] })
			return n
		})
	})
}

func TestAStaleNodeFetchesLittleMoreThanTheReadLimit(t *testing.T) {
	const keys, limit = 40, 16 // values of 1 MiB
	for name, use := range map[string]func(*engine.Tx, string){
		"read":   func(tx *engine.Tx, key string) { tx.Get(key) },
		"delete": func(tx *engine.Tx, key string) { tx.Delete(key) },
	} {
		t.Run(name, func(t *testing.T) {
			withStaleNode(t, keys, 1<<20, func(t *testing.T, w *world, p *process, fetched func() int) {
				wantError(t, w.execute(p, &engine.Transaction{Run: func(tx *engine.Tx) error {
					for i := range keys {
						use(tx, staleKey(i))
					}
					return nil
				}}), errkind.ErrTransactionSize)
				if got := fetched(); got < limit || got > limit+6 {
					t.Errorf("the node fetched %d values, want a few more than %d", got, limit)
				}
			})
		})
	}
}

func TestAStaleNodeFetchesTheValuesOfAPipelineInSteps(t *testing.T) {
	const keys, size = 40, 1 << 20
	withStaleNode(t, keys, size, func(t *testing.T, _ *world, p *process, fetched func() int) {
		sizes := make([]int, keys)
		var pipeline []*engine.Transaction
		for i := range keys {
			pipeline = append(pipeline, &engine.Transaction{ReadOnly: true, Run: func(tx *engine.Tx) error {
				sizes[i] = len(tx.Get(staleKey(i)).Bytes)
				if got := fetched(); got > 2*i+10 {
					t.Errorf("the node had fetched %d values when it ran read %d", got, i)
				}
				return nil
			}})
		}
		p.databases.Engine.Execute(t.Context(), database, pipeline)
		for i, read := range pipeline {
			if read.Err != nil || sizes[i] != size {
				t.Errorf("read %d returned %d bytes and the error %v", i, sizes[i], read.Err)
			}
		}
	})
}

// One round trip for each key would exceed the deadline.
func TestAStaleNodeServesALargeReadOfSmallValues(t *testing.T) {
	const keys, size = 3000, 4 << 10
	withStaleNode(t, keys, size, func(t *testing.T, w *world, p *process, fetched func() int) {
		total := 0
		wantError(t, w.execute(p, &engine.Transaction{ReadOnly: true, Run: func(tx *engine.Tx) error {
			total = 0
			for i := range keys {
				total += len(tx.Get(staleKey(i)).Bytes)
			}
			return nil
		}}), nil)
		if total != keys*size || fetched() != keys {
			t.Errorf("read %d bytes with %d fetches, want %d bytes with %d", total, fetched(), keys*size, keys)
		}
	})
}
