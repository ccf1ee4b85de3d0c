package verdict

import (
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestEvictionWithoutAScopeIsOneWarning(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c:+++|w")
	for _, view := range []int{1, 2} {
		all[view].Members.Tokens = []client.TokenUsage{{Name: "shop"}, {Name: "cache", EvictsEverywhere: true}}
	}
	if got := Of(all, now); got.Word != OK || len(got.Problems) != 1 || got.Problems[0].Code != CodeUnscopedEviction {
		t.Errorf("got %+v, want one warning", got)
	}
}
