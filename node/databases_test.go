package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// createDatabase creates database 9.
func (r *running) createDatabase(t testing.TB, settings head.Settings) {
	t.Helper()
	nodetest.Await(t, "a ready node", func() bool { return r.status.Ready() == nil })
	// On a busy machine, a member can miss a deadline. Create is idempotent.
	nodetest.Await(t, "the creation of database 9", func() bool {
		_, err := r.databases.Catalogue.Create(t.Context(), 9, settings)
		if err != nil {
			t.Logf("cannot create database 9 yet: %v", err)
			time.Sleep(time.Second)
		}
		return err == nil
	})
}

// countRecords returns the number of live records with a prefix, including internal ones.
func (r *running) countRecords(prefix string) (count int) {
	for key, meta := range r.store.Scan("") {
		if strings.HasPrefix(key, prefix) && !meta.Deleted {
			count++
		}
	}
	return count
}

func TestKeysOfADatabaseAreReachableOverHTTPButNotFromDatabaseZero(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	wantHTTP := func(method, path, body, want string) {
		t.Helper()
		if got := b.Ask(t, method, path, body); !strings.HasPrefix(got, want) {
			t.Errorf("%s %s: got %s, want %s", method, path, got, want)
		}
	}
	c.Want("set n 1", "OK")
	wantHTTP("GET", "/9/n", "", "200 1")
	wantHTTP("PUT", "/9/n?w=1", "5", "20")
	c.Want("incr n", "6")
	zero := b.DialDatabase(t)
	zero.Want("select 0", "OK")
	zero.Want("incr 9/n", "1")
	zero.Want("flushdb", "OK")
	wantHTTP("PUT", "/9/m", "1", "201")
	c.Want("mget n m", "[6 1]")
	wantHTTP("DELETE", "/9/m", "", "204")
	c.Want("mset p1 1 p2 2", "OK")
	deleted, _, err := b.router.DeletePrefix(t.Context(), replication.PrefixDeletion{Prefix: "9/p"})
	if err != nil || deleted.Keys != 2 {
		t.Errorf("delete by prefix: got %+v, %v", deleted, err)
	}
	c.Want("dbsize", "1")
	zero.Want("flushall", "OK")
	c.Want("msetnx n 1 m 1", "1")
}

func TestPagesAreReclaimed(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	for _, removal := range []string{"del big", "pexpire big 50", "set big text", "flushdb"} {
		c.Fill("first", 500)
		c.Want("rename first big", "OK")
		c.Want("keys *", "[big]")
		c.Want("hlen big", "500")
		if a.countRecords(replication.PagePrefix) < 10 {
			t.Fatal("the hash has no pages")
		}
		c.Want(removal, "...")
		nodetest.Await(t, "the sweep after "+removal, func() bool { return a.countRecords(replication.InternalPrefix) == 1 })
	}
}

func TestCreatingAndDroppingADatabase(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{AnyKeys: true})
	c := b.DialDatabase(t)
	b.Call(t, "PUT /9/key 1").Want("201")
	if _, err := a.databases.Catalogue.Create(t.Context(), 9, head.Settings{}); !errors.Is(err, errkind.ErrDatabaseState) {
		t.Errorf("create with a key: got %v", err)
	}
	b.Call(t, "DELETE /9/key").Want("204")
	for _, want := range []bool{true, false} {
		if isNew, err := a.databases.Catalogue.Create(t.Context(), 9, head.Settings{}); isNew != want || err != nil {
			t.Errorf("create: got %t, %v, want %t", isNew, err, want)
		}
	}
	c.Fill("key", 500)
	if err := a.databases.Catalogue.Drop(t.Context(), 9, false); !errors.Is(err, errkind.ErrDatabaseState) {
		t.Errorf("drop with a key: got %v", err)
	}
	if err := a.databases.Catalogue.Drop(t.Context(), 9, true); err != nil {
		t.Fatal(err)
	}
	nodetest.Await(t, "empty stores", func() bool { return a.countRecords("")+b.countRecords("") == 0 })
	c.Want("msetnx key 1 other 2", "1")
	a.DialDatabase(t).Want("dbsize", "2")
}
