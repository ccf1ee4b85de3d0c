package engine

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/replication"
)

// All sleeps in this file are on the fake clock.

// rest waits until the head has no entries, and makes the lane forget the values that it has cached.
func (n *backupNode) rest() {
	time.Sleep(3 * time.Second)
	n.must(n.Engine.administer(n.t.Context(), 9, func(tx *Tx) error {
		tx.round.cache.evict(0)
		return nil
	}))
}

// putList stores a list of the given number of pages.
func putList(key string, pages int) func(*Tx) {
	return func(tx *Tx) {
		list := collection.NewPaged(collection.List, tx.Pages(key))
		for range pages {
			list.Put(collection.Member{Name: make([]byte, 3000)})
		}
		tx.Put(key, Value{Exists: true, ContentType: list.ContentType(), Bytes: list.Encode()})
	}
}

func (n *backupNode) wantValue(key, want string) {
	n.t.Helper()
	var got string
	n.must(n.run(nil, func(tx *Tx) { got = string(tx.Get(key).Bytes) }))
	if got != want {
		n.t.Errorf("%s is %q, want %q", key, got, want)
	}
}

func TestARepairedKeyIsReadableAgain(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("value", "key"))
		n.rest()
		intact, err := n.Memory().Get("9/key")
		n.must(err)
		n.Memory().Damage("9/key")
		n.must(n.run(nil, func(tx *Tx) { tx.GetToReplace("9/key") }))
		n.Memory().Revert(intact)
		n.wantValue("9/key", "value")
	})
}

func TestAStalePageIsAnErrorAndNoPanic(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		edit := func(change func(*collection.Paged)) error {
			return n.run(nil, func(tx *Tx) {
				list, _ := collection.Open(collection.List, tx.Get("9/list").Bytes, tx.Pages("9/list"))
				change(list)
				tx.Put("9/list", Value{Exists: true, ContentType: list.ContentType(), Bytes: list.Encode()})
			})
		}
		n.must(n.run(nil, putList("9/list", 3)))
		n.rest()
		var stale []record
		for _, key := range n.StoredKeys(replication.PagePrefix) {
			page, err := n.Memory().Get(key)
			n.must(err)
			stale = append(stale, page)
		}
		n.must(edit(func(list *collection.Paged) { list.Put(collection.Member{Name: []byte("job")}) }))
		n.rest()
		for _, page := range stale {
			n.Memory().Revert(page)
		}
		err := edit(func(list *collection.Paged) { list.Slice(0, list.Len()) })
		if !errors.Is(err, replication.ErrDamaged) || !strings.Contains(err.Error(), "snakes db check 9") {
			t.Errorf("got %v, want an error that suggests a check", err)
		}
	})
}

func TestTheSweepKeepsUpWithClientsThatReplaceCollections(t *testing.T) {
	const clients, pages, rounds = 32, 50, 8
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.CommitTime.Store(int64(200 * time.Millisecond))
		var running sync.WaitGroup
		for i := range clients {
			running.Go(func() {
				for range rounds {
					if err := n.run(nil, putList(fmt.Sprint("9/list", i), pages)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		running.Wait()
		if stored := len(n.StoredKeys(replication.PagePrefix)); stored > 4*clients*pages {
			t.Errorf("%d pages are stored for %d live ones", stored, clients*pages)
		}
	})
}
