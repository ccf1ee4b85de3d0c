package request

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
)

// A process that was paused checks its replicas before it has read their answers.
func TestCheckOverdueNeedsTwoChecks(t *testing.T) {
	now, last := time.Now(), kv.DefaultSilence/20
	for name, tc := range map[string]struct {
		waited time.Duration
		checks []time.Duration // after the first
		want   quorum.VoteState
	}{
		"checked too soon":       {waited: kv.DefaultSilence - last - 1, checks: []time.Duration{0}, want: quorum.Pending},
		"checked once":           {waited: time.Minute, want: quorum.Pending},
		"checked again at once":  {waited: time.Minute, checks: []time.Duration{0, last - 1}, want: quorum.Pending},
		"checked again in time":  {waited: 950 * time.Millisecond, checks: []time.Duration{last}, want: quorum.Overdue},
		"checked again far late": {waited: time.Minute, checks: []time.Duration{time.Minute}, want: quorum.Overdue},
	} {
		r := Request{sender: new(Sender), Self: "a"}
		vote := Vote{ID: "a", State: quorum.Pending, sent: now.Add(-tc.waited)}
		r.checkOverdue(&vote, now)
		for _, after := range tc.checks {
			r.checkOverdue(&vote, now.Add(after))
		}
		if vote.State != tc.want {
			t.Errorf("%s: got state %d, want %d", name, vote.State, tc.want)
		}
	}
}
