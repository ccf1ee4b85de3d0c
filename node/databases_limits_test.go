package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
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

func TestLookupsInPagedSetsAreLimited(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	c.want(`eval "for i = 1, 2000 do redis.call('sadd', 's', i) end" 0`, "nil")
	c.want("sintercard 3 s s s", "2000")
	c.want("sintercard 2000"+strings.Repeat(" s", 2000), "-TOOLARGE ...")
}

func TestDecodedMembersAreLimited(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Memory: mediumNode})
	a.createDatabase(t, head.Settings{})
	list := engine.Value{Exists: true, ContentType: collection.List.ContentType()}
	list.Bytes = []byte("[1" + strings.Repeat(",1", 199_999) + "]")
	var reads []string
	for i := range 7 {
		a.transact(t, func(tx *engine.Tx) { tx.Put(fmt.Sprint("9/", i), list) })
		reads = append(reads, fmt.Sprint("llen ", i))
	}
	c := a.dialDatabase(t)
	reply := c.untilServed(func() string {
		c.want("multi", "OK")
		for _, read := range reads {
			c.want(read, "QUEUED")
		}
		return c.do("exec")
	})
	if !strings.HasPrefix(reply, "-TOOLARGE ") {
		t.Errorf("got %s, want TOOLARGE", reply)
	}
	c.want("llen 0", "200000")
}
