package router

import (
	"errors"
	"strings"
	"testing"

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
