package store

import (
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestALocalReadChoosesACommittedValue(t *testing.T) {
	const key, declined, expired = "9/key", "(declined)", 1
	chain := func(floor int64, e *head.Entry, lineage ...uint64) *head.Head {
		return &head.Head{State: head.Ready, Floor: floor, Lineage: lineage, Entries: map[string]*head.Entry{key: e}}
	}
	written := func(stamp int64, value string) *head.Entry { return &head.Entry{Stamp: stamp, Value: []byte(value)} }
	old := written(10, "old").Record(key)
	newer := written(20, "new")
	omitting := &head.Entry{Stamp: 20, Omitted: head.Omission{Since: 10, Size: 3}}
	for name, c := range map[string]struct {
		stored           replication.Record
		local, committed *head.Head
		want             string
	}{
		"record":                  {old, chain(0, nil, 1), nil, "old"},
		"no record":               {replication.Record{}, chain(0, nil, 1), nil, ""},
		"plain record":            {replication.Record{Version: version.Version{Timestamp: version.Timestamp{Wall: 9}}, Value: old.Value}, chain(0, nil, 1), nil, declined},
		"uncommitted entry":       {old, chain(0, newer, 2, 1), chain(0, nil, 1), "old"},
		"uncommitted deletion":    {old, chain(0, &head.Entry{Stamp: 20, IsDeleted: true}, 2, 1), nil, "old"},
		"committed entry":         {old, chain(0, newer, 1), chain(0, newer, 1), "new"},
		"committed deletion":      {old, chain(0, nil, 1), chain(0, &head.Entry{Stamp: 20, IsDeleted: true}, 2, 1), ""},
		"commit in flight":        {old, chain(0, written(30, "next"), 2, 1), chain(0, newer, 1), "new"},
		"late local head":         {old, chain(0, nil, 1), chain(0, newer, 3, 2, 1), "new"},
		"record after the entry":  {written(30, "next").Record(key), chain(0, newer, 1), chain(0, newer, 1), "next"},
		"omitted value":           {old, chain(0, omitting, 1), chain(0, omitting, 1), "old"},
		"purged tombstone":        {replication.Record{}, chain(0, nil, 3, 2, 1), chain(0, newer, 1), ""},
		"flush":                   {old, chain(10, nil, 1), nil, ""},
		"flush after the entry":   {old, chain(20, nil, 2, 1), chain(0, newer, 1), ""},
		"flush before local head": {old, chain(0, nil, 1), chain(10, nil, 2, 1), ""},
		"expired record":          {(&head.Entry{Stamp: 10, Ends: expired}).Record(key), chain(0, nil, 1), nil, declined},
		"expired entry":           {old, chain(0, &head.Entry{Stamp: 20, Ends: expired}, 1), nil, declined},
		"committed renewal":       {(&head.Entry{Stamp: 10, Ends: expired}).Record(key), chain(0, newer, 1), chain(0, newer, 1), "new"},
		"restore":                 {old, &head.Head{State: head.Restoring}, nil, declined},
		"unreadable head":         {old, nil, nil, declined},
	} {
		s := new(Store)
		s.Status(9).Committed.Store(c.committed)
		got := declined
		if view, ok := s.viewOf(9, c.local); ok {
			if r, ok := view.Resolve(key, c.stored, func(ends int64) bool { return ends == expired }); ok {
				got = string(r.Value)
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
