package coordinator

import (
	"errors"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
)

func TestOnlyAnAwaitedNoOpStaysQueuedAfterAnOvertakenRound(t *testing.T) {
	now := time.Now()
	deadline := kv.DeadlineOf(t.Context()) // the zero Deadline has passed
	for name, c := range map[string]struct {
		update *update
		queued bool
	}{
		"no-op":             {&update{state: stays, began: now, deadline: deadline}, true},
		"write":             {&update{state: writes, began: now, deadline: deadline}, false},
		"not admitted":      {&update{state: stays, began: now, deadline: deadline, err: errors.New("quota exceeded")}, false},
		"abandoned":         {&update{state: stays, began: now, deadline: deadline, abandoned: true}, false},
		"past its deadline": {&update{state: stays, began: now}, false},
	} {
		var q updateQueue
		c.update.done = make(chan struct{})
		q.add(c.update)
		overtaken := &kv.QuorumError{Acks: 2, Need: 2, Written: kv.WrittenUnknown}
		if got := q.settle(c.update.target, now, decision{}, overtaken); got != c.queued {
			t.Errorf("%s: got queued %t, want %t", name, got, c.queued)
		}
	}
}
