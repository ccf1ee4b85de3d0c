package lifecycle

import (
	"testing"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

func TestViewDecodesWarmth(t *testing.T) {
	for warmth, want := range map[membership.Warmth]replication.Member{
		membership.Warm:                           {},
		membership.Cold:                           {Cold: true},
		membership.WarmingUp:                      {Cold: true, Reading: true, WarmingUp: true},
		membership.Warm | membership.FastReads:    {FastReads: true},
		membership.Cold | membership.FastReads:    {Cold: true, FastReads: true},
		membership.Reading | membership.SlowReads: {Cold: true, Reading: true, SlowReads: true},
	} {
		s := &membership.Snapshot{Self: "a", Members: []membership.Member{{ID: "a", Warmth: warmth}}}
		want.ID = "a"
		if got := NewBridge(false).newView(s, nil).(*replication.View).Members[0]; got != want {
			t.Errorf("warmth %d: got %+v, want %+v", warmth, got, want)
		}
	}
}
