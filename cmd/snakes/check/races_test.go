package check

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/client"
)

func TestOnlyTheFirstRaceBesideAFailingMemberIsExcused(t *testing.T) {
	const ms = time.Millisecond
	put := func(node int, key string, start time.Duration) history.Operation {
		return history.Operation{
			Node: node, Kind: history.Put, Key: key, Setting: "d", Start: start, End: start + 100*ms,
			Outcome: history.Done, Status: 201,
		}
	}
	type operations = []history.Operation
	rival := put(1, "k", 3990*ms)
	for name, c := range map[string]struct {
		others    operations
		members   int
		absent    map[string]bool
		outcome   history.Outcome
		isExcused bool
	}{
		"the first race":        {operations{rival}, 3, map[string]bool{"c": true}, history.Unknown, true},
		"a race after a pause":  {operations{put(1, "k", 0), rival}, 3, map[string]bool{"c": true}, history.Unknown, true},
		"a busy key":            {operations{put(1, "k", 3000*ms), rival}, 3, map[string]bool{"c": true}, history.Unknown, false},
		"no rival":              {operations{put(0, "k", 3990*ms), put(1, "j", 3990*ms)}, 3, map[string]bool{"c": true}, history.Unknown, false},
		"a later rival":         {operations{put(1, "k", 5000*ms)}, 3, map[string]bool{"c": true}, history.Unknown, false},
		"no member is failing":  {operations{rival}, 3, nil, history.Unknown, false},
		"five members":          {operations{rival}, 5, map[string]bool{"c": true}, history.Unknown, false},
		"the write is rejected": {operations{rival}, 3, map[string]bool{"c": true}, history.Refused, false},
	} {
		t.Run(name, func(t *testing.T) {
			began := time.Now()
			b := newObserver(make([]*client.Client, 1))
			polled := began.Add(5 * time.Second)
			b.views[0] = []view{{from: polled, to: polled, self: "a", known: c.members, absent: c.absent}}
			failed := put(0, "k", 4000*ms)
			failed.Outcome = c.outcome
			failed.Status = 503
			b.recordOperations(began, append(c.others, failed)...)
			if got := b.judgeFailures(began.Add(time.Minute)); (len(got) == 0) != c.isExcused {
				t.Errorf("found %q, want the write to be excused: %t", got, c.isExcused)
			}
		})
	}
}
