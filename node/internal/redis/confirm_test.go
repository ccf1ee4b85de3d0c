package redis

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/node/token"
)

// dialWithStoredToken returns a connection whose token passes the given number of checks. After that, the check finds
// that it was revoked, although the node's own lookup still succeeds.
func dialWithStoredToken(t *testing.T, checks int64) *testClient {
	text, hash := token.GenerateStored()
	tokens := new(token.Set).WithStored([]token.Stored{{Hash: hash, Grant: token.Grant{Role: token.Write}}})
	var count atomic.Int64
	n := newCluster().start(t, func(c *Config) {
		c.LookupToken = tokens.Lookup
		c.ConfirmToken = func(_ context.Context, _ string, grant token.Grant, need tokenstore.Need) (token.Grant, error) {
			if need == tokenstore.NeedsMajority && count.Add(1) > checks {
				return token.Grant{}, nil
			}
			return grant, nil
		}
	})
	client := n.dial()
	client.want("auth "+text, "OK")
	return client
}

func TestEachBatchChecksAStoredTokenOnce(t *testing.T) {
	client := dialWithStoredToken(t, 1)
	batch := slices.Repeat([]string{"get a"}, 10)
	for _, want := range []string{"nil", "-NOAUTH"} {
		client.send(batch...)
		for i := range batch {
			if got := client.reply(); !strings.HasPrefix(got, want) {
				t.Fatalf("reply %d: got %s, want %s", i, got, want)
			}
		}
	}
}

func TestAWaitInABatchDoesNotProlongARevokedToken(t *testing.T) {
	client := dialWithStoredToken(t, 1)
	client.send("set a 1", "wait 9 1", "set a 2")
	for _, want := range []string{"OK", "2", "-NOAUTH"} {
		if got := client.reply(); !strings.HasPrefix(got, want) {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}
