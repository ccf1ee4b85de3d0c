package engine

import (
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// backlogStore is a store with only expired values, which counts the keys that scans visit.
type backlogStore struct {
	replication.Store
	keys    []string
	deleted map[string]bool
	visits  int
}

const backlogStamp = 10

func (s *backlogStore) add(number, count int) {
	for i := range count {
		s.keys = append(s.keys, fmt.Sprint(head.Prefix(number), i))
	}
}

func (s *backlogStore) ScanExpiring(int64) iter.Seq2[string, replication.Meta] {
	r := (&head.Entry{Stamp: backlogStamp, Ends: 1}).Record("")
	return func(yield func(string, replication.Meta) bool) {
		s.keys = slices.DeleteFunc(s.keys, func(key string) bool { return s.deleted[key] })
		for _, key := range s.keys {
			s.visits++
			if !yield(key, r.Meta()) {
				return
			}
		}
	}
}

// expireBatch deletes keys like one step of a maintainer.
func (s *backlogStore) expireBatch(x *expiredKeys, number int) (count int) {
	x.take(number, func(key string) bool {
		if count == sweepBatch {
			return false
		}
		if !s.deleted[key] {
			s.deleted[key] = true
			count++
		}
		return true
	})
	return count
}

func withBacklog(t *testing.T, test func(*testing.T, *backlogStore, *expiredKeys)) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		s := &backlogStore{deleted: make(map[string]bool)}
		replica := &replication.Replica{Store: s, Time: n.Replica.Time}
		test(t, s, &expiredKeys{replica: replica, floorOf: func(int) int64 { return 0 }})
	})
}

func TestTheCostOfAnExpiredKeyDoesNotGrowWithTheDatabases(t *testing.T) {
	const total, stepTime = 60_000, 20 * time.Millisecond
	for name, c := range map[string]struct{ backlogs, databases, maxVisits int }{
		"one database":         {1, 1, 3},
		"beside 100 databases": {1, 101, 8},
		"three backlogs":       {3, 3, 3},
		"many backlogs":        {100, 100, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withBacklog(t, func(t *testing.T, s *backlogStore, x *expiredKeys) {
				for number := range c.backlogs {
					s.add(number, total/c.backlogs)
				}
				for range total/c.backlogs/sweepBatch + 1 {
					for number := range c.databases {
						s.expireBatch(x, number)
					}
					time.Sleep(stepTime)
				}
				if len(s.deleted) != total || s.visits > c.maxVisits*total {
					t.Errorf("deleted %d of %d keys with %d visits, want all with at most %d each",
						len(s.deleted), total, s.visits, c.maxVisits)
				}
			})
		})
	}
}

func TestOlderKeysDoNotHideAnExpiredKey(t *testing.T) {
	withBacklog(t, func(t *testing.T, s *backlogStore, x *expiredKeys) {
		s.add(1, 3*minListLimit)
		s.add(2, 1)
		s.add(3, 1)
		x.floorOf = func(number int) int64 { return map[int]int64{3: backlogStamp}[number] }
		if got := slices.Sorted(slices.Values(x.databases())); !slices.Equal(got, []int{1, 2}) {
			t.Errorf("got the databases %v, want those with keys that were not flushed", got)
		}
		if got := len(x.lists[1].keys); got != minListLimit {
			t.Errorf("got a list of %d keys, want %d", got, minListLimit)
		}
		if got := s.expireBatch(x, 2); got != 1 {
			t.Errorf("got %d keys behind the backlog of another database, want 1", got)
		}
	})
}
