package history

import (
	"strings"
	"testing"
	"time"
)

func TestCheckCollections(t *testing.T) {
	op := func(k kind, value uint64, result outcome) Operation {
		return Operation{Kind: k, Value: value, Outcome: result}
	}
	for _, c := range []struct {
		name, key string
		past      []Operation // one after the other
		final     []uint64
		want      string
	}{
		{"correct set", setKey, []Operation{op(Insert, 1, Done), op(Insert, 2, Unknown), op(Insert, 3, Unknown)}, []uint64{3, 1}, ""},
		{"lost field", hashKey, []Operation{op(Insert, 1, Done), op(Insert, 2, Done)}, []uint64{2}, "members are lost"},
		{"rejected member", setKey, []Operation{op(Insert, 1, Refused)}, []uint64{1}, "no accepted command"},
		{"correct list", listKey, []Operation{op(Insert, 1, Done), op(Insert, 2, Done), op(Pop, 0, Unknown), op(Pop, 2, Done), op(Pop, 0, Absent)}, nil, ""},
		{"popped twice", listKey, []Operation{op(Insert, 1, Done), op(Pop, 1, Done), op(Pop, 1, Done)}, nil, "already popped"},
		{"popped but still there", listKey, []Operation{op(Insert, 1, Done), op(Pop, 1, Done)}, []uint64{1}, "already popped"},
		{"out of order", listKey, []Operation{op(Insert, 1, Done), op(Insert, 2, Done), op(Pop, 2, Done)}, []uint64{1}, "skipped"},
		{"reported empty", listKey, []Operation{op(Insert, 1, Done), op(Pop, 0, Absent)}, []uint64{1}, "skipped"},
		{"correct score", sortedSetKey, []Operation{op(Add, 1, Done), op(Add, 0, Unknown), op(Add, 3, Done)}, []uint64{3}, ""},
		{"lost increment", sortedSetKey, []Operation{op(Add, 1, Done), op(Add, 2, Done)}, []uint64{1}, "increment is missing"},
		{"double increment", sortedSetKey, []Operation{op(Add, 1, Done)}, []uint64{2}, "applied twice"},
	} {
		for i := range c.past {
			c.past[i].Key, c.past[i].Start, c.past[i].End = c.key, time.Duration(2*i), time.Duration(2*i+1)
		}
		got := Summary(CheckCollections(c.past, map[string][]uint64{c.key: c.final}))
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
