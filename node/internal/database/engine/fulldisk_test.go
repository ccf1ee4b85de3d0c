package engine_test

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// All sleeps in this file advance the fake clock.

// withCheckedKey runs a test in a cluster whose checkedKey has the value "v".
func withCheckedKey(t *testing.T, test func(t *testing.T, w *world, p *process)) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		w.window.Store(1) // all reads run in the lane, as on short links
		p := w.all()[0]
		wantError(t, w.setOn(p, checkedKey, "v"), nil)
		test(t, w, p)
	})
}

func wantReadable(t *testing.T, w *world, p *process, want string) {
	t.Helper()
	if got, err := w.getOn(p, checkedKey, true); err != nil || got != want {
		t.Errorf("%s has read %q, %v, want %q", p, got, err, want)
	}
}

// inOneRound starts clients while the lane of p is busy, so that their requests share its next round.
func inOneRound(t *testing.T, w *world, p *process, clients ...func()) {
	var running sync.WaitGroup
	for _, client := range clients {
		running.Go(func() {
			time.Sleep(50 * time.Millisecond) // until the lane is busy
			client()
		})
	}
	wantError(t, w.doOn(p, true, func(*process, *engine.Tx) error {
		time.Sleep(100 * time.Millisecond) // until all clients are queued
		return nil
	}), nil)
	running.Wait()
}

func TestFullDisksPostponeAReleaseAndServeReads(t *testing.T) {
	for _, size := range []int{10, 300 << 10} { // in the head, and in a record of its own
		withCheckedKey(t, func(t *testing.T, w *world, p *process) {
			var id head.HoldID
			wantError(t, w.doOn(p, false, func(_ *process, tx *engine.Tx) error {
				id = tx.Hold(logKey, []byte(strings.Repeat("j", size)), 0)
				return nil
			}), nil)
			time.Sleep(1500 * time.Millisecond) // until the next commit needs new promises
			w.lacksCommitSpace.Store(true)
			p.databases.Engine.Release(database, id)
			wantReadable(t, w, p, "v")

			w.lacksCommitSpace.Store(false)
			time.Sleep(4 * engine.HoldTime) // a job that is still held would be redelivered by then
			if got := must(w.getOn(p, logKey, true)); got != "" {
				t.Errorf("a released job of %d bytes was redelivered", size)
			}
		})
	}
}

func TestFullDisksFailOnlyTheReadsThatNeedACommit(t *testing.T) {
	for name, read := range map[string]func(*engine.Tx){
		"expired key": func(tx *engine.Tx) { tx.Get(otherKey) },
		"listing":     func(tx *engine.Tx) { tx.List(replication.Span{Prefix: checkedKey, Limit: 1}) },
	} {
		t.Run(name, func(t *testing.T) {
			withCheckedKey(t, func(t *testing.T, w *world, p *process) {
				wantError(t, w.doOn(p, false, func(_ *process, tx *engine.Tx) error {
					v := text("expiring")
					v.Ends = time.Now().Add(2 * time.Second).UnixMilli()
					tx.Put(otherKey, v)
					return nil
				}), nil)
				w.lacksCommitSpace.Store(true)
				time.Sleep(4 * time.Second) // until the key has expired
				var clients []func()
				for range 10 {
					clients = append(clients, func() { wantReadable(t, w, p, "v") }, func() {
						err := w.doOn(p, true, func(_ *process, tx *engine.Tx) error {
							read(tx)
							return nil
						})
						if err == nil || errkind.Of(err).Class != errkind.NoSpace {
							t.Errorf("got %v for a read that needs a commit, want an error about full disks", err)
						}
					})
				}
				inOneRound(t, w, p, clients...)
			})
		})
	}
}

func TestAReadSurvivesACommitThatOnlyOneDiskHasStored(t *testing.T) {
	withCheckedKey(t, func(t *testing.T, w *world, p *process) {
		time.Sleep(5 * time.Second) // until the database is idle
		for _, full := range w.all()[1:] {
			full.rejectWrites(head.Key(database))
		}
		inOneRound(t, w, p, func() { wantReadable(t, w, p, "v") }, func() {
			if err := w.setOn(p, otherKey, "new"); !isUnknown(err) {
				t.Errorf("got %v for the write, want an unknown outcome", err)
			}
		})
	})
}

// Transaction.ReadOnly is only a hint, so A5 applies to such transactions too.
func TestAReadOnlyTransactionThatHasWrittenKeepsItsUnknownOutcome(t *testing.T) {
	withCheckedKey(t, func(t *testing.T, w *world, p *process) {
		time.Sleep(5 * time.Second) // until the database is idle
		for _, full := range w.all()[1:] {
			full.rejectWrites(head.Key(database))
		}
		err := w.doOn(p, true, func(_ *process, tx *engine.Tx) error {
			tx.Delete(checkedKey)
			return nil
		})
		if !isUnknown(err) {
			t.Errorf("got %v, want an unknown outcome", err)
		}
	})
}

// The read finds a write-back that is newer than its head, and cannot commit to resolve that (A4).
func TestAReadSurvivesTheLastCommitBeforeTheDisksAreFull(t *testing.T) {
	withCheckedKey(t, func(t *testing.T, w *world, p *process) {
		time.Sleep(5 * time.Second) // until the database is idle
		reader := w.all()[1]
		overtake := sync.OnceFunc(func() {
			reader.rejectWrites(head.Key(database))
			wantError(t, w.setOn(p, otherKey, "last"), nil)
			time.Sleep(2 * time.Second) // for the write-back
			w.lacksCommitSpace.Store(true)
		})
		var got string
		err := w.doOn(reader, true, func(_ *process, tx *engine.Tx) error {
			overtake()
			got = string(tx.Get(otherKey).Bytes)
			return nil
		})
		if err != nil || got != "last" {
			t.Errorf("got %q, %v, want the last write", got, err)
		}
	})
}

// Each member has another version of the head, and promises keep the newest one from spreading.
func TestAReadCommitsAnInterruptedHeadOnFullDisks(t *testing.T) {
	withCheckedKey(t, func(t *testing.T, w *world, p *process) {
		time.Sleep(5 * time.Second) // until the database is idle
		w.lacksCommitSpace.Store(true)
		head := must(p.memory.Get(head.Key(database)))
		next := func() version.Version {
			time.Sleep(time.Millisecond) // for a later timestamp
			return version.Version{Wall: time.Now().UnixNano(), Dot: p.Replica.NewDot()}
		}
		versions := []version.Version{next(), next(), next()}
		ballot := next()
		for i, member := range w.all() {
			head.Version = versions[i]
			stored := member.memory.Apply([]replication.Record{head})
			_, err := member.memory.Promise(head.Key, ballot)
			wantError(t, errors.Join(stored[0].Err, err), nil)
		}
		for _, member := range w.all() {
			wantReadable(t, w, member, "v")
		}
	})
}

func TestTheRouterReturnsAValueThatNoDiskCanWriteBack(t *testing.T) {
	withCheckedKey(t, func(t *testing.T, w *world, p *process) {
		for _, member := range w.all() {
			member.rejectWrites(otherKey)
		}
		wantError(t, w.setOn(p, otherKey, "committed"), nil)
		got, _, err := p.router.Get(t.Context(), otherKey, replication.LevelDefault)
		if err != nil || string(got.Value) != "committed" {
			t.Errorf("got %q, %v, want the committed value", got.Value, err)
		}

		for _, member := range w.all() {
			member.beforeApply.Store(nil)
		}
		later, _, err := p.router.Get(t.Context(), otherKey, replication.LevelDefault)
		if err != nil || !later.Version.IsSameWrite(got.Version) {
			t.Errorf("got the version %v, %v after the write-back, want one that matches %v", later.Version, err, got.Version)
		}
	})
}
