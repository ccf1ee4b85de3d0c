package admin

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/dbhealth"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

// All sleeps in this file are on the fake clock.

// makeOrdinary replaces database 9 by an ordinary one. Each of its keys needs a batch of its own.
func (n *backupNode) makeOrdinary(keys ...string) {
	n.must(n.Catalogue.Drop(n.t.Context(), 9, true))
	for _, key := range keys {
		n.writeOrdinary(replication.Write{Key: "9/" + key, Value: []byte(largeValueOf(key))})
	}
}

func largeValueOf(key string) string { return strings.Repeat(key, maxConvertedBytes) }

func (n *backupNode) writeOrdinary(w replication.Write) {
	_, err := n.Write(n.t.Context(), w)
	n.must(err)
}

// convertFirstKey starts a slow conversion, and returns when its first batch has been committed.
func (n *backupNode) convertFirstKey() {
	n.CommitTime.Store(int64(time.Second))
	_, err := n.Catalogue.create(n.t.Context(), 9, creation{mayConvert: true})
	n.must(err)
	for n.Store.LocalHead(9, nil).Converted == "" {
		time.Sleep(time.Millisecond)
	}
}

func (n *backupNode) convert() {
	n.t.Helper()
	_, err := n.Catalogue.Convert(n.t.Context(), 9, head.Settings{}, false)
	n.must(err)
}

func TestConversionKeepsValuesTypesAndExpiryTimes(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.makeOrdinary("a", "deleted")
		n.writeOrdinary(replication.Write{Key: "9/deleted", Delete: true})
		n.writeOrdinary(replication.Write{Key: "9/empty"})
		n.writeOrdinary(replication.Write{Key: "9/session", Value: []byte("s"), ContentType: "text/x", TTL: time.Hour})
		n.writeOrdinary(replication.Write{Key: "90/other", Value: []byte("o")})
		session, err := n.Replica.Store.Lookup("9/session")
		n.must(err)
		if _, err := n.Catalogue.Create(t.Context(), 9, head.Settings{}); !errors.Is(err, errNotEmpty) {
			t.Fatalf("a creation without a conversion returned %v", err)
		}
		n.convert()
		n.wantValue("9/a", largeValueOf("a"))
		n.must(n.run(func(tx *engine.Tx) {
			got := tx.Get("9/session")
			if got.Ends != session.Ends || got.ContentType != "text/x" || tx.Len() != 3 || !tx.Get("9/empty").Exists {
				t.Errorf("got %+v and %d keys, want the expiry time %d and 3 keys", got, tx.Len(), session.Ends)
			}
		}))
		time.Sleep(time.Hour + time.Minute)
		if got := strings.Join(n.StoredKeys(""), " "); got != "9/a 9/empty 90/other" {
			t.Errorf("after the expiry, the keys are %s", got)
		}
	})
}

func TestSnapshotOfAConversionHasEveryKey(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.makeOrdinary("a", "b", "c", "d", "e")
		n.convertFirstKey()
		n.wantSnapshot("a=aaaaaaaaaa b=bbbbbbbbbb c=cccccccccc d=dddddddddd e=eeeeeeeeee", func() {
			time.Sleep(1500 * time.Millisecond)
		})
		health := n.Catalogue.Health([]int{9})[0]
		if health.State != dbhealth.Converting || health.ConvertedKeys == 0 || health.ConvertedKeys > 4 {
			t.Errorf("got %+v, want a conversion in progress", health)
		}
	})
}

func TestOnlyAnUnfinishedConversionHasHeadFormat3(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.makeOrdinary("a", "b", "c")
		n.convertFirstKey()
		during, _ := n.Store.LocalRecord(head.Key(9))
		n.convert()
		after, _ := n.Store.LocalRecord(head.Key(9))
		if during.ContentType != head.ConvertingType || after.ContentType != head.Type {
			t.Errorf("got %q during the conversion, and %q after it", during.ContentType, after.ContentType)
		}
	})
}

func TestDroppingAConversionNeedsForceAndDeletesEveryKey(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.makeOrdinary("a", "b", "c", "d", "e")
		n.convertFirstKey()
		if err := n.Catalogue.Drop(t.Context(), 9, false); !errors.Is(err, errkind.ErrDatabaseState) {
			t.Errorf("a drop without force returned %v", err)
		}
		n.must(n.Catalogue.Drop(t.Context(), 9, true))
		time.Sleep(time.Minute)
		if keys := n.StoredKeys("9/"); len(keys) > 0 || n.Store.HasHead(9) {
			t.Errorf("the drop has left %q or the head", keys)
		}
	})
}

func TestConversionSkipsACorruptKeyAndMarksTheDatabase(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.makeOrdinary("a", "c")
		n.writeOrdinary(replication.Write{Key: "9/b", Value: []byte("b")})
		n.Memory().Damage("9/b")
		n.convert()
		n.wantValue("9/a", largeValueOf("a"))
		n.wantValue("9/c", largeValueOf("c"))
		if !n.Recovery.IsSuspect(9) {
			t.Error("the database is not suspect")
		}
	})
}

func TestConversionDoesNotStartOnAFullDisk(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.makeOrdinary("a")
		n.IsFull.Store(true)
		_, err := n.Catalogue.Convert(t.Context(), 9, head.Settings{}, false)
		if !errors.Is(err, errNotEmpty) || !strings.Contains(err.Error(), "disk space") || n.Store.HasHead(9) {
			t.Errorf("got %v, want an error about disk space, and no head", err)
		}
	})
}
