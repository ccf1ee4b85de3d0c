package model

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// Concurrent writes can get the same timestamp, and the tombstone of an expired value then replaces both.
func TestWritesWithOneTimestampExpireWithTheWinner(t *testing.T) {
	inBubble := bubble(t, func(p program) outcome { return run(p, mutant{}) })
	for seed := range uint64(8) {
		ttls := []time.Duration{time.Second, 3 * time.Second}
		p := program{members: 3, seed: seed, steps: []step{
			{after: 4 * time.Second, what: lend, key: "k", level: replication.LevelQuorum, ttl: ttls[seed%2]},
			{what: lend, key: "k", level: replication.LevelQuorum, ttl: ttls[1-seed%2]},
			{after: 1600 * time.Millisecond, what: get, key: "k", level: replication.LevelQuorum},
		}}
		if out := inBubble(p); out.err != nil {
			t.Errorf("%v\n%v", out.err, p)
		}
	}
}
