package collections

import (
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/histories"
)

func TestCheck(t *testing.T) {
	insert := func(value uint64, o history.Operation) history.Operation {
		o.Kind = Insert
		o.Value = value
		return o
	}
	pop := func(value uint64, o history.Operation) history.Operation {
		o.Kind = Pop
		o.Value = value
		return o
	}
	add := func(value uint64, o history.Operation) history.Operation {
		o.Kind = history.Add
		o.Value = value
		return o
	}
	done := history.Operation{Outcome: history.Done}
	unknown := history.Operation{Outcome: history.Unknown}
	refused := history.Operation{Outcome: history.Refused}
	absent := history.Operation{Outcome: history.Absent}
	for _, c := range []struct {
		name, key string
		past      []history.Operation // one after the other
		final     []uint64
		want      string
	}{
		{"correct set", setKey, []history.Operation{insert(1, done), insert(2, unknown), insert(3, unknown)}, []uint64{3, 1}, ""},
		{"lost field", hashKey, []history.Operation{insert(1, done), insert(2, done)}, []uint64{2}, "members are lost"},
		{"rejected member", setKey, []history.Operation{insert(1, refused)}, []uint64{1}, "no accepted command"},
		{"correct list", listKey, []history.Operation{insert(1, done), insert(2, done), pop(0, unknown), pop(2, done), pop(0, absent)}, nil, ""},
		{"popped twice", listKey, []history.Operation{insert(1, done), pop(1, done), pop(1, done)}, nil, "already popped"},
		{"popped but still there", listKey, []history.Operation{insert(1, done), pop(1, done)}, []uint64{1}, "already popped"},
		{"out of order", listKey, []history.Operation{insert(1, done), insert(2, done), pop(2, done)}, []uint64{1}, "skipped"},
		{"reported empty", listKey, []history.Operation{insert(1, done), pop(0, absent)}, []uint64{1}, "skipped"},
		{"correct score", sortedSetKey, []history.Operation{add(1, done), add(0, unknown), add(3, done)}, []uint64{3}, ""},
		{"lost increment", sortedSetKey, []history.Operation{add(1, done), add(2, done)}, []uint64{1}, "increment is missing"},
		{"double increment", sortedSetKey, []history.Operation{add(1, done)}, []uint64{2}, "applied twice"},
	} {
		for i := range c.past {
			c.past[i].Key, c.past[i].Start, c.past[i].End = c.key, time.Duration(2*i), time.Duration(2*i+1)
		}
		got := histories.Summary(Check(c.past, map[string][]uint64{c.key: c.final}))
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
