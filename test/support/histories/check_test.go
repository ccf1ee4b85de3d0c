package histories

import (
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/replication/version"
)

func at(wall int64) version.Version {
	return version.Version{Wall: wall, Origin: 1, Counter: uint64(wall)}
}

// op is an operation of a key with default levels from one second to another.
func op(k history.Kind, value uint64, v int64, from, to int, came history.Outcome) history.Operation {
	o := history.Operation{
		Kind: k, Key: "r1d0", Setting: "d", Value: value, Start: time.Duration(from) * time.Second, End: time.Duration(to) * time.Second,
		Outcome: came,
	}
	if v != 0 {
		o.Version = at(v)
	}
	return o
}

// in changes the setting of operations, and with it their key.
func in(letter string, past ...history.Operation) []history.Operation {
	for i := range past {
		past[i].Setting, past[i].Key = letter, "r1"+letter+"0"
	}
	return past
}

func TestCheckUsesFaultsAndFinalState(t *testing.T) {
	alone := Circumstances{Minority: map[int]history.Period{0: {From: 2 * time.Second, To: 9 * time.Second}}}
	final := func(key string, value uint64, v int64) Circumstances {
		return Circumstances{Final: map[string]Found{key: {Version: at(v), Value: value}}}
	}
	for _, c := range []struct {
		name string
		past []history.Operation
		c    Circumstances
		want string // part of what is wrong; empty: nothing is
	}{
		{"two versions of one value of a node alone", []history.Operation{op(history.Put, 1, 2, 0, 9, history.Done), op(history.Get, 1, 1, 2, 3, history.Done)}, Circumstances{Alone: true}, "2 versions"},
		{"another version after a restart", []history.Operation{op(history.Put, 1, 1, 0, 9, history.Done)}, Circumstances{Alone: true, Final: map[string]Found{"r1d0": {Version: at(2), Value: 1}}}, "2 versions"},
		{"answered without a majority", []history.Operation{op(history.Put, 1, 1, 3, 4, history.Done)}, alone, "partitioned"},
		{"answered before the cut", []history.Operation{op(history.Put, 1, 1, 1, 3, history.Done)}, alone, ""},
		{"one node is enough for w=1", in("o", op(history.Put, 1, 1, 3, 4, history.Done)), alone, ""},
		{"node that goes back", in("o", op(history.Put, 1, 1, 0, 1, history.Done), op(history.Put, 2, 2, 0, 1, history.Done), op(history.Get, 2, 2, 2, 3, history.Done), op(history.Get, 1, 1, 4, 5, history.Done)), Circumstances{}, "older value than before"},
		{"node that goes back after it was hit", in("o", op(history.Put, 1, 1, 0, 1, history.Done), op(history.Put, 2, 2, 0, 1, history.Done), op(history.Get, 2, 2, 2, 3, history.Done), op(history.Get, 1, 1, 4, 5, history.Done)), Circumstances{Victims: []int{0}}, ""},
		{"r=1 after w=all", in("a", op(history.Put, 1, 1, 0, 1, history.Done), op(history.Get, 0, 0, 2, 3, history.Absent)), Circumstances{}, "found no value after"},
		{"r=1 after w=1", in("o", op(history.Put, 1, 1, 0, 1, history.Done), op(history.Get, 0, 0, 2, 3, history.Absent)), Circumstances{}, ""},
		{"lost in the end", []history.Operation{op(history.Put, 1, 1, 0, 1, history.Done)}, Circumstances{Final: map[string]Found{}}, "finally absent"},
		{"lost with its disk", in("o", op(history.Put, 1, 1, 0, 1, history.Done)), Circumstances{Final: map[string]Found{}, DiskLost: true}, ""},
		{"w=1 lost with no disk", in("o", op(history.Put, 1, 1, 0, 1, history.Done)), Circumstances{Final: map[string]Found{}}, "finally absent"},
		{"overwritten by something older", []history.Operation{op(history.Put, 1, 1, 0, 9, history.Done), op(history.Put, 2, 2, 0, 9, history.Done)}, final("r1d0", 1, 1), "older than"},
		{"deleted and there in the end", []history.Operation{op(history.Put, 1, 1, 0, 1, history.Done), op(history.Remove, 0, 2, 1, 2, history.Done)}, final("r1d0", 1, 1), "older than"},
		{"refused and there in the end", []history.Operation{op(history.Put, 1, 0, 0, 1, history.Refused)}, final("r1d0", 1, 1), "rejected"},
		{"there in the end without a write", []history.Operation{op(history.Put, 1, 1, 0, 1, history.Done)}, Circumstances{Final: map[string]Found{"r1d0": {at(1), 1}, "r1d1": {at(2), 2}}}, "no client wrote this key"},
		{"all well in the end", []history.Operation{op(history.Put, 1, 1, 0, 1, history.Done), op(history.Put, 2, 2, 1, 2, history.Done)}, final("r1d0", 2, 2), ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := Summary(Check(c.past, c.c))
			if c.want == "" && got != "" || !strings.Contains(got, c.want) {
				t.Errorf("found %q, want %q", got, c.want)
			}
		})
	}
}

func TestLostWriteWithoutVersionsIsFoundAtTheEnd(t *testing.T) {
	const base = 1_000_000 // the first value of a mixed key
	count := in("n", op(history.Add, 1, 0, 0, 1, history.Done), op(history.Add, 2, 0, 2, 3, history.Done))
	session := in("s", op(history.Put, 1, 0, 0, 1, history.Done))
	mixed := in("m", op(history.Put, base, 0, 0, 1, history.Done), op(history.Add, base+1, 0, 2, 3, history.Done))
	for _, c := range []struct {
		past  []history.Operation
		final uint64 // 0 if the key is absent
		want  int
	}{
		{count, 1, 1},
		{count, 2, 0},
		{count, 3, 1},
		{session, 1, 0},
		{session, 0, 1},
		{mixed, base, 1},
		{mixed, base + 1, 0},
	} {
		final := map[string]Found{}
		if c.final > 0 {
			final[c.past[0].Key] = Found{Value: c.final}
		}
		if got := Check(c.past, Circumstances{Final: final}); len(got) != c.want {
			t.Errorf("%s with %d in the end: got %q, want %d violations", c.past[0].Key, c.final, got, c.want)
		}
	}
}

func TestRewriteOnASingleNodeIsAnAmbiguousVersion(t *testing.T) {
	past := []history.Operation{op(history.Put, 1, 0, 0, 1, history.Unknown), op(history.Get, 1, 0, 2, 3, history.Done), op(history.Get, 1, 0, 4, 5, history.Done)}
	past[1].Version = at(1e9).AsRoot(version.Timestamp{})
	past[2].Version = at(2e9).AsBallot().DerivedFrom(past[1].Version)
	if got := Check(past, Circumstances{Alone: true}); len(got) != 1 || got[0].Anomaly != history.AmbiguousVersion {
		t.Errorf("got %q, want an ambiguous version", got)
	}
}
