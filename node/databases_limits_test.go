package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// transact runs a transaction in database 9.
func (r *running) transact(t *testing.T, f func(*engine.Tx)) {
	t.Helper()
	err := r.databases.Engine.Do(t.Context(), 9, func(tx *engine.Tx) error {
		f(tx)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestDecodedMembersAreLimited(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Memory: nodetest.MediumNode})
	a.createDatabase(t, head.Settings{})
	list := engine.Value{Exists: true, ContentType: collection.List.ContentType()}
	list.Bytes = []byte("[1" + strings.Repeat(",1", 199_999) + "]")
	var reads []string
	for i := range 7 {
		a.transact(t, func(tx *engine.Tx) { tx.Put(fmt.Sprint("9/", i), list) })
		reads = append(reads, fmt.Sprint("llen ", i))
	}
	c := a.DialDatabase(t)
	reply := c.UntilServed(func() string {
		c.Want("multi", "OK")
		for _, read := range reads {
			c.Want(read, "QUEUED")
		}
		return c.Do("exec")
	})
	if !strings.HasPrefix(reply, "-TOOLARGE ") {
		t.Errorf("got %s, want TOOLARGE", reply)
	}
	c.Want("llen 0", "200000")
}
