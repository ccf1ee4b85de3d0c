package replica

import "testing"

func TestClosePullsStopsTheTimersOfOpenAndLaterPulls(t *testing.T) {
	r := &Replica{pulls: &openPulls{byID: make(map[uint64]*openPull)}}
	open, late := &openPull{to: "a"}, &openPull{to: "b"}
	r.pulls.add(1, open)
	r.ClosePulls()
	r.pulls.add(2, late)
	if open.expiry.Stop() || late.expiry.Stop() || len(r.pulls.byID) > 0 {
		t.Errorf("a timer is still running, or %d pulls are open", len(r.pulls.byID))
	}
}
