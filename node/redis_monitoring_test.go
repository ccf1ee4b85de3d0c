package node

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

// runWithDatabase9 returns a single node with database 9.
func runWithDatabase9(t *testing.T) *running {
	r := run(t, Config{})
	r.createDatabase(t, head.Settings{})
	return r
}

func TestEventsNameMembersAndTheDatabaseOfAFlush(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.logger.Warn("cannot pull", "node", b.id, "error", "no reply from "+b.id)
	a.logger.Info("member changed state", "node", "former", "id", "0123456789abcdef")
	a.logger.Info("tombstones wait", "node", "0123456789abcdef")
	client := a.DialDatabase(t)
	client.Want("set k v", "OK")
	client.Want("flushdb", "OK")
	events := a.Ask(t, "GET", "/-/events?follow=0", "")
	for _, want := range []string{
		`{"error":"no reply from b","node":"b"}`, `{"node":"former"}`, `"db":"9","keys":"1"`,
	} {
		if !strings.Contains(events, want) {
			t.Errorf("want %s in %s", want, events)
		}
	}
}
