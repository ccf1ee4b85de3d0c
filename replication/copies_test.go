package replication_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

func TestSeenByMajorityCountsOnlyLiveMembers(t *testing.T) {
	runInCluster(t, "three members", "abc", setup{}, func(t *testing.T, cl cluster) {
		for i, holders := range []string{"a", "ab", "ac"} {
			for id := range strings.SplitSeq(holders, "") {
				cl.put(t, id, record(holders, "v", at(-i)))
			}
		}
		a := cl["a"]
		if a.Monitor.SeenByMajority() != nil {
			t.Error("got a result before any exchange")
		}
		m := a.monitor(t)
		for _, want := range []string{"false true true", "false true false"} {
			time.Sleep(5 * time.Second)
			isSeen := m.SeenByMajority()
			if got := fmt.Sprint(isSeen(at(0).Dot), isSeen(at(-1).Dot), isSeen(at(-2).Dot)); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			a.peers.set("c", refuses)
		}
	})
}

// Each digit of a picture is how many of the same nine writes a node has. Node a has all of them.
func TestUnderReplicatedCountsAgainstTheDefaultLevel(t *testing.T) {
	for _, tc := range []struct {
		have, full, down string
		want             string
	}{
		{have: "999", want: "0 true"},
		{have: "994", want: "5 true"},
		{have: "994", full: "c", want: "0 true"},
		{have: "994", down: "c", want: "0 true"},
		{have: "949", full: "c", want: "5 true"},
		{have: "949", down: "c", want: "5 true"}, // the copy of c may be lost
		{have: "942", full: "bc", want: "0 false"},
		{have: "99", down: "b", want: "0 false"},
		{have: "9840", want: "5 true"},
		{have: "9840", full: "b", want: "9 true"},
		{have: "9876000", want: "3 true"}, // four of seven
		{have: "9", want: "0 true"},
	} {
		ids := "abcdefg"[:len(tc.have)]
		runInCluster(t, fmt.Sprintf("%s full %s down %s", tc.have, tc.full, tc.down), ids, setup{}, func(t *testing.T, cl cluster) {
			for i, id := range strings.Split(ids, "") {
				for write := range int(tc.have[i] - '0') {
					cl.put(t, id, record(fmt.Sprint("k", write), "v", at(-write)))
				}
			}
			a := cl["a"]
			if got, known := a.Monitor.UnderReplicated(a.Replica.Seen()); known && len(ids) > 1 {
				t.Errorf("before any exchange: got %d, want that it is not known", got)
			}
			m := a.monitor(t)
			time.Sleep(5 * time.Second)
			if tc.down != "" {
				a.peers.set(tc.down, refuses)
				time.Sleep(5 * time.Second)
			}
			if tc.full != "" {
				a.members.changeMember(tc.full, func(m *replication.Member) { m.Disk = "full" })
			}
			if got := fmt.Sprint(m.UnderReplicated(a.Replica.Seen())); got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
		})
	}
}
