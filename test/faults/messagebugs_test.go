package faults

import (
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
)

// messageBug is a planted defect of pub/sub, which only 'snakes check' exercises. Its fields are
// those of bug, and hold is the duration of the fault.
type messageBug struct {
	name   string
	patch  patch
	causes []history.Anomaly
	fault  string
	within int
	hold   time.Duration
}

var messageBugs = []messageBug{
	{
		name:   "subscribers survive a gap",
		patch:  patch{file: "node/internal/service/pubsub/lease.go", old: "s.closeFor(reason)", new: "_ = s"},
		causes: []history.Anomaly{history.LostMessage},
		fault:  "one node partitioned", within: 5, hold: 10 * time.Second,
	},
	{
		// The first message after the partition reveals the gap, so the partition must last until the
		// checker has stopped waiting for the missing messages.
		name: "lease never expires",
		patch: patch{
			file: "node/internal/service/pubsub/lease.go",
			old:  "leaseTime = 4 * time.Second",
			new:  "leaseTime = time.Hour",
		},
		causes: []history.Anomaly{history.LostMessage},
		fault:  "one node partitioned", within: 3, hold: 45 * time.Second,
	},
	{
		name: "messages are also sent to their own node",
		patch: patch{
			file: "node/internal/cluster/lifecycle/pubsub.go",
			old:  "if m.Live && m.ID != s.Self {",
			new:  "if m.Live {",
		},
		causes: []history.Anomaly{history.RepeatedMessage},
		fault:  "frozen node", within: 3, hold: time.Second,
	},
	{
		// If the publisher already has its replies, the message that is too early counts as a gap.
		name: "batches are sent in reverse order",
		patch: patch{
			file: "node/internal/service/pubsub/publish.go",
			old:  "b.messages[i] = p.message",
			new:  "b.messages[len(publications)-1-i] = p.message",
		},
		causes: []history.Anomaly{history.RepeatedMessage, history.LostMessage},
		fault:  "frozen node", within: 3, hold: time.Second,
	},
}
