package router

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/replication"
)

func TestAListedKeyIsNeverShortenedByMistake(t *testing.T) {
	name := "9/" + strings.Repeat("n", 300)
	key := longname.KeyOf(name)
	recordKey, _ := longname.RecordKey(key)
	const noCache = 0 // so that transactions notice the corrupt record
	withNode(t, noCache, func(t *testing.T, n *testNode) {
		want := func(when, want string, isError func(error) bool) {
			t.Helper()
			got, err := n.databases.Name(t.Context(), key, replication.LevelQuorum)
			if !isError(err) || err == nil && got != want {
				t.Errorf("%s: got %q, %v", when, got, err)
			}
		}
		isNil := func(err error) bool { return err == nil }
		isNotFound := func(err error) bool { return errors.Is(err, replication.ErrNotFound) }
		create := func(tx *engine.Tx) {
			tx.Put(key, engine.Value{Exists: true})
			tx.KeepName(key, name)
		}
		n.FailsWriteBacks.Store(true)
		n.must(n.run(create))
		want("before the write-back", name, isNil)
		n.FailsWriteBacks.Store(false)

		n.must(n.run(func(tx *engine.Tx) { tx.Delete(key) }))
		n.rest()
		want("after a delete", "", isNotFound)

		n.must(n.run(func(tx *engine.Tx) { tx.Put(key, engine.Value{Exists: true, Bytes: []byte{0}}) }))
		n.rest()
		want("after a write of the shortened name", key, isNil)

		n.must(n.run(create))
		n.rest()
		n.Memory().Damage(recordKey)
		want("with a corrupt name record", "", func(err error) bool { return err != nil && !isNotFound(err) })
		n.must(n.run(create))
		want("after the next write", name, isNil)
	})
}

func TestDeletePrefixInADatabaseYieldsOnlyToOtherClients(t *testing.T) {
	for _, hasClients := range []bool{false, true} {
		withNode(t, 1<<20, func(t *testing.T, n *testNode) {
			const keys = 1500
			n.must(n.run(func(tx *engine.Tx) {
				for i := range keys {
					tx.Put(fmt.Sprint("9/k", i), engine.Value{Exists: true})
				}
			}))
			n.rest()
			n.CommitTime.Store(int64(time.Millisecond))
			var reader sync.WaitGroup
			var isDone atomic.Bool
			reader.Go(func() {
				for hasClients && !isDone.Load() {
					_ = n.run(func(tx *engine.Tx) { tx.Get("9/other") })
					time.Sleep(time.Millisecond)
				}
			})
			before := n.databases.Engine.Stats()[9].Commits
			done, _, err := Router{n.Node.Node, n.databases}.DeletePrefix(t.Context(), replication.PrefixDeletion{Prefix: "9/k"})
			commits := n.databases.Engine.Stats()[9].Commits - before
			isDone.Store(true)
			reader.Wait()
			// Growing batches take four commits. Small ones take 15, or fewer if the reader is noticed late.
			if err != nil || done.Keys != keys || (commits > 8) != hasClients {
				t.Errorf("with clients %t: got %+v and %v after %d commits", hasClients, done, err, commits)
			}
		})
	}
}

func TestTheWritesOfAGroupShareOneCommit(t *testing.T) {
	withNode(t, 1<<20, func(t *testing.T, n *testNode) {
		const writers = 50
		n.rest()
		before := n.databases.Engine.Stats()[9].Commits
		n.CommitTime.Store(int64(time.Microsecond)) // writes that arrive meanwhile wait for the next commit
		ctx, group := replication.NewWriteGroup(t.Context(), writers)
		var running sync.WaitGroup
		for i := range writers {
			running.Go(func() {
				defer group.Leave()
				if _, err := (Router{n.Node.Node, n.databases}).Write(ctx, replication.Write{Key: fmt.Sprint("9/k", i)}); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(10 * time.Microsecond)
		}
		running.Wait()
		// The lane may wake up before the last write is in its inbox.
		if commits := n.databases.Engine.Stats()[9].Commits - before; commits > 2 || len(n.StoredKeys("9/k")) != writers {
			t.Errorf("got the keys %v after %d commits, want all after at most two", n.StoredKeys("9/k"), commits)
		}
	})
}
