package joincheck

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/cluster/settings"
)

func TestANewMemberIsOutvotedOnlyWithoutDoubt(t *testing.T) {
	for members, want := range map[string]bool{
		"k:a | k:a":           true,
		"k:b | k:a | k:a":     true,
		"k:a new:x | k:a":     true, // the secret is being rotated
		"k:a":                 false,
		"k:a | k:b":           false,
		"k:a | k:a | k:own":   false, // the tokens are being rotated
		"k:a | k:a | ":        false, // an older release
		"k:a | k:a | other:x": false, // no common secret
	} {
		var shared []settings.Shared
		for digests := range strings.SplitSeq(members, "|") {
			shared = append(shared, settings.Shared{Digests: strings.Fields(digests)})
		}
		if got := isOutvoted([]string{"k:own"}, shared); got != want {
			t.Errorf("%q: got %t, want %t", members, got, want)
		}
	}
}
