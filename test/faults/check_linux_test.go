//go:build system

package faults

import (
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/histories"
)

// TestCheckFindsDisksThatDropSyncs cuts the power of all nodes after two disks have dropped syncs.
// The check must name a lost key.
func TestCheckFindsDisksThatDropSyncs(t *testing.T) {
	t.Parallel()
	result, err := newTestbed(t, twoDropSyncs, cluster.Options{}).runCheck(twoDropSyncs, *seed, 1)
	isLostLedgerKey := func(v history.Violation) bool {
		return v.Anomaly == history.LostWrite && strings.Contains(v.Message, result.Prefix+"any")
	}
	if err != nil || !slices.ContainsFunc(result.Violations, isLostLedgerKey) {
		t.Errorf("%v, no lost key of the ledger: %+v", err, result.Counts)
	}
	t.Log(histories.Summary(result.Violations))
}
