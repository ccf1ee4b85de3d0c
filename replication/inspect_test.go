package replication_test

import (
	"fmt"
	"hash/crc32"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestInspectReportsTheCopyOfEveryMember(t *testing.T) {
	inCluster(t, "abcdefg", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.rosters("abcdef") // g is a learner, and asked too
		a.members.live("b", false)  // it is asked all the same
		cl.put(t, "a", record("foo", "old", at(-99)))
		cl.put(t, "b", record("foo", "new", at(-9)))
		cl.put(t, "d", tombstone("foo", at(-50)))
		cl["e"].store.Damage("foo")
		cl.spoil("f", freezes)
		cl.put(t, "g", record("foo", "new", at(-9)))
		start := time.Now()
		in, err := a.Inspect(t.Context(), "foo")
		if err != nil {
			t.Fatal(err)
		}
		wantTook(t, start, replication.DefaultSilence)
		sum := crc32.Checksum([]byte("new"), crc32.MakeTable(crc32.Castagnoli))
		want := []string{
			fmt.Sprintf("node-a present %v 3 true", at(-99)),
			fmt.Sprintf("node-b present %v 3 true", at(-9)),
			"node-c absent 0.0.0.0 0 true",
			fmt.Sprintf("node-d deleted %v 0 true", at(-50)),
			"node-e damaged 0.0.0.0 0 false",
			"node-f unreachable 0.0.0.0 0 false",
			fmt.Sprintf("node-g present %v 3 true", at(-9)),
		}
		for i, c := range in.Copies {
			if got := fmt.Sprintf("%s %s %v %d %v", c.Name, c.State, c.Version, c.Size, c.Err == nil); got != want[i] {
				t.Errorf("got  %s\nwant %s", got, want[i])
			}
		}
		if in.Copies[1].Checksum != sum || in.Winner != at(-9) || in.Key != "foo" {
			t.Errorf("got key %s, winner %v with checksum %x, want foo, %v, %x", in.Key, in.Winner, in.Copies[1].Checksum, at(-9), sum)
		}
		if want := "2 of 7 members hold it; its timestamp is the highest; the copies of 2 are unknown and may be newer"; in.Why != want {
			t.Errorf("why: got  %s\nwant %s", in.Why, want)
		}
		cl.wantHeld(t, "foo", "old", "a") // nothing was repaired
	})
}

func TestInspectExplainsTheWinningVersion(t *testing.T) {
	later := func(v version.Version, wall int64, origin, counter uint64) version.Version {
		v.Wall += wall
		v.Origin += origin
		v.Counter += counter
		return v
	}
	low := at(-9)
	for want, records := range map[string][]replication.Record{
		"2 of 2 members responded and none has a record of the key": nil,
		"1 of 2 members hold it; no other version was found":        {record("foo", "", low)},
		"2 of 2 members hold it; no other version was found":        {record("foo", "", low), record("foo", "", low)},
		"1 of 2 members hold it; its timestamp is the highest":      {record("foo", "", low), record("foo", "", later(low, 1, 0, 0))},
		"1 of 2 members hold it; another version has the same timestamp but a lower origin": {
			record("foo", "", later(low, 0, 1, 0)), record("foo", "", later(low, 0, 0, 7)),
		},
		"1 of 2 members hold it; another version has the same timestamp and origin but a lower counter": {
			record("foo", "", low), record("foo", "", later(low, 0, 0, 1)),
		},
		"1 of 2 members hold it; its timestamp is the highest; it is a deletion, so the key has no value": {
			record("foo", "", low), tombstone("foo", later(low, 1, 0, 0)),
		},
	} {
		inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
			for i, r := range records {
				cl.put(t, string(rune('a'+i)), r)
			}
			if in, err := cl["b"].Inspect(t.Context(), "foo"); err != nil || in.Why != want {
				t.Errorf("got  %s, %v\nwant %s", in.Why, err, want)
			}
		})
	}
}
