package verdict

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestMemoryProblems(t *testing.T) {
	const limit = 100 << 20
	for _, row := range []struct {
		change func(*client.Members)
		word   Word
		code   Code
		text   string
	}{
		{func(m *client.Members) { m.Index = client.Index{Used: 79 << 20, Limit: limit} }, OK, "", ""},
		{func(m *client.Members) { m.Index = client.Index{Used: 80 << 20, Limit: limit} }, OK, CodeMemoryLow, "80% of the 100 MiB"},
		{func(m *client.Members) { m.Index = client.Index{Used: limit, Limit: limit, Rejecting: true} }, Degraded, CodeMemoryFull, "a is out of memory"},
		{func(m *client.Members) { m.Index = client.Index{Reusable: 130 << 20, Limit: limit, Rejecting: true} }, Degraded, CodeMemoryFull, "130 MiB"},
		{func(m *client.Members) { m.ExpiryLag, m.Members[0].Synced = 7, true }, OK, "", ""},
		{func(m *client.Members) { m.ExpiryLag, m.Members[0].Synced = 90, true }, OK, CodeExpiryBehind, "1m30s behind"},
	} {
		all := views("a:+++|w", "b:+++|w", "c:+++|w")
		row.change(&all[0].Members)
		v := Of(all, now)
		var got Problem
		if len(v.Problems) > 0 {
			got = v.Problems[0]
		}
		if v.Word != row.word || got.Code != row.code || !strings.Contains(got.What, row.text) || len(v.Problems) > 1 {
			t.Errorf("got %s with %+v, want %s with %q and %q", v.Word, v.Problems, row.word, row.code, row.text)
		}
	}
}

func TestAFullMemberIsNamedEvenIfItWasNotQueried(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c")
	for i := range 2 {
		all[i].Members.Members[2].MemoryFull, all[i].Members.Index = true, client.Index{Used: 1, Limit: 100, Rejecting: true}
	}
	if v := Of(all, now); v.Word != Degraded || v.Problems[0].Code != CodeMemoryFull || v.Problems[0].Node != "c" {
		t.Errorf("got %s with %+v, want that c is out of memory", v.Word, v.Problems)
	}
}

func TestAVacantSeatIsExplained(t *testing.T) {
	all := views("a:++-|w", "b:++-|w", "c")
	all[0].Members.Members[2].Vacant, all[1].Members.Members[2].Vacant = true, true
	if v := Of(all, now); !strings.Contains(v.Problems[0].What, "no longer kept for c, which will copy all data again") {
		t.Errorf("got %q", v.Problems[0].What)
	}
}

func TestEachApplicationWithTooManyTombstonesIsNamedOnce(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c:+++|w")
	shop := client.Throttled{Tokens: []string{"shop"}, Tombstones: 900}
	all[0].Members.Throttled = []client.Throttled{shop}
	all[1].Members.Throttled = []client.Throttled{shop, {Tokens: []string{"blog", "wiki"}, Tombstones: 800}}
	v := Of(all, now)
	if v.Word != OK || len(v.Problems) != 2 {
		t.Fatalf("got %s with %+v, want two warnings", v.Word, v.Problems)
	}
	for i, want := range []string{"token shop, whose deleted and expired keys have left 900", "tokens blog, wiki"} {
		if p := v.Problems[i]; p.Code != CodeTooManyTombstones || !strings.Contains(p.What, want) {
			t.Errorf("got %+v, want %q", p, want)
		}
	}
}

func TestARejectedApplicationGetsTheAdviceForItsCause(t *testing.T) {
	for code, throttled := range map[Code]client.Throttled{
		CodeTooManyKeys:       {Database: new(2), Bytes: 100, TombstoneBytes: 10},
		CodeTooManyTombstones: {Database: new(2), Bytes: 100, TombstoneBytes: 90},
		CodeEvictionBehind:    {Database: new(2), Bytes: 100, Evicts: true},
	} {
		all := views("a:+++|w", "b:+++|w", "c:+++|w")
		all[0].Members.Throttled = []client.Throttled{throttled}
		problems := Of(all, now).Problems
		if len(problems) != 1 || problems[0].Code != code || !strings.Contains(problems[0].What, "new keys of database 2,") {
			t.Errorf("got %+v, want %s", problems, code)
		}
	}
}

func TestACacheOnAFullNodeIsNotBlamed(t *testing.T) {
	for isFull, want := range map[bool]string{false: "fill its share", true: "a node is out of memory"} {
		all := views("a:+++|w", "b:+++|w", "c:+++|w")
		all[0].Members.Index.Rejecting = isFull
		all[0].Members.Throttled = []client.Throttled{{Database: new(2), Bytes: 100, Evicts: true}}
		if got := Of(all, now).Problems; len(got) != 1 || got[0].Code != CodeEvictionBehind || !strings.Contains(got[0].What, want) {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}
