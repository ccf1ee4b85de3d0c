package tokenstore

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/token"
)

func TestWhichLimitsNeedAConfirmation(t *testing.T) {
	for _, test := range []struct {
		old, limit, used  int64
		isCache, isBehind bool
		want              string
	}{
		{old: 10, limit: 20, used: 11},
		{old: 10, limit: 5, used: 4},
		{old: 10, limit: 10, used: 11}, // a retry
		{old: 10, used: 11},
		{isCache: true},
		{old: 10, limit: 20, isBehind: true},
		{old: 10, limit: 5, used: 6, want: "cannot add data"},
		{old: 10, limit: 15, used: 16, want: "cannot add data"},
		{limit: 5, used: 6, isCache: true, want: "evicted"},
		{old: 10, isCache: true, want: "fill the disks"},
		{old: 10, limit: 5, isBehind: true, want: "catching up"},
		{limit: 5, isBehind: true, want: "catching up"},
	} {
		old := token.Grant{MaxSize: test.old, Evict: test.isCache}
		got := describeRisk(old, token.Grant{MaxSize: test.limit}, test.used, !test.isBehind)
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
