//go:build system

package faults

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
)

// TestCheckFindsDisksThatDropSyncs under two of three nodes that all lose their power, and tells
// which keys are lost.
func TestCheckFindsDisksThatDropSyncs(t *testing.T) {
	t.Parallel()
	result, err := newSubject(t, twoDropSyncs, cluster.Options{}).runCheck(twoDropSyncs, *seed, 1)
	if err != nil || !strings.Contains(strings.Join(result.Wrong, "\n"), result.Prefix+"any") {
		t.Errorf("%v, no lost key of the ledger: %+v", err, result.Counts)
	}
	t.Log(history.Summary(result.Wrong))
}
