//go:build e2e || system

package faults

import (
	"encoding/json"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// readHistory returns the revisions of key, newest first.
func readHistory(t *testing.T, n *cluster.Node, key string) []client.Revision {
	t.Helper()
	var history client.KeyHistory
	response := n.Retry("GET", "/-/history/"+key, "")
	cluster.Must(t, response.Expect(200))
	cluster.Must(t, json.Unmarshal([]byte(response.Body), &history))
	return history.Revisions
}
