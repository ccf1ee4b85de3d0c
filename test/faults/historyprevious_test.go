//go:build system

package faults

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/release"
)

// History is turned off for one prefix before the downgrade, as the manual says, and stays on for another.
func TestHistoryInADowngradeToThePreviousReleaseAndBack(t *testing.T) {
	t.Parallel()
	const lastWithoutHistory = "1.15.0"
	old, _, err := release.Build(t.Context(), lastWithoutHistory, t.TempDir())
	if errors.Is(err, release.ErrNoHistory) {
		cluster.SkipMissing(t, "%v", err)
	}
	cluster.Must(t, err)
	c := cluster.Start(t, 3)
	first, last := c.Node(0), c.Node(2)
	send := func(n *cluster.Node, request string, status int, body ...string) {
		t.Helper()
		words := append(strings.Fields(request), "")
		cluster.Must(t, n.Retry(words[0], words[1], words[2]).Expect(status, body...))
	}
	restart := func(n *cluster.Node, binary string) {
		n.Stop()
		n.Binary = binary
		n.Start()
		c.AwaitMembers(time.Minute)
	}
	now := func() string { return time.Now().UTC().Format(time.RFC3339Nano) }

	for _, prefix := range []string{"off/", "on/"} {
		send(first, "PUT /-/history-prefixes?prefix="+prefix, 200)
		send(first, "PUT /"+prefix+"k 1", 201)
	}
	recorded := now()
	send(last, "PUT /on/k 2", 201)
	send(last, "PUT /on/deleted 1", 201)
	send(first, "DELETE /-/history-prefixes?prefix=off/", 200)

	restart(first, old)
	send(last, "PUT /-/history-prefixes?prefix=mixed/", 409)
	for _, n := range c.Nodes()[1:] {
		restart(n, old)
	}
	send(first, "GET /off/k", 200, "1")
	if keys := first.Retry("GET", "/-/keys", ""); strings.Count(keys.Body, `"key"`) != 3 {
		t.Errorf("got %s, want three keys", keys)
	}
	send(first, "PUT /on/k 3", 201)
	unrecorded := now()
	send(first, "PUT /on/k 4", 201)
	send(first, "DELETE /on/deleted", 204)
	send(first, "GET /-/backup", 200)

	for _, n := range c.Nodes() {
		restart(n, cluster.Binary(t))
	}
	upgraded := now()
	send(last, "PUT /on/k 5", 201)
	send(first, "GET /-/history/on/k?at="+recorded, 200, "1")
	send(first, "GET /-/history/on/k?at="+unrecorded, 409)
	send(first, "GET /-/history/on/deleted?at="+unrecorded, 409)
	send(first, "GET /-/history/on/k?at="+upgraded, 200, "4")
	send(first, "PUT /-/history-prefixes?prefix=off/", 200)
	if got := readHistory(t, first, "off/k"); len(got) > 0 {
		t.Errorf("got %+v, want no revision from before history was turned off", got)
	}
	c.AwaitConverged(time.Minute)
}
