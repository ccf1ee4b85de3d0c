package aside

import (
	"slices"
	"testing"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
)

func TestNothingIsWrittenAgainOfANodeThatWasRemovedSince(t *testing.T) {
	var got []string
	for _, archive := range updateReasons([]disk.Archive{{Reason: lifecycle.ReasonRolledBack}, {Reason: lifecycle.ReasonRemoved}, {Reason: lifecycle.ReasonRolledBack}}) {
		got = append(got, archive.Reason)
	}
	if want := []string{lifecycle.ReasonRemoved, lifecycle.ReasonRemoved, lifecycle.ReasonRolledBack}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
