package verdict

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/client"
)

// ail marks disks as full (f), failed (F) or hanging (h), with one character per node. It updates
// both the nodes' own reports and those of their peers.
func ail(all []client.View, disks string) {
	words := map[rune]string{'f': "full", 'F': "failed", 'h': "hangs"}
	for i, sign := range disks {
		own := &all[i].Members
		own.Disk.Full, own.Disk.Latched, own.Disk.Hangs = sign == 'f', sign == 'F', sign == 'h'
		if words[sign] != "" {
			own.Unready = append(own.Unready, client.Unready{Check: "disk writable", Why: "It is " + words[sign] + "."})
		}
		for k := range all {
			if members := all[k].Members.Members; len(members) > 0 {
				members[i].Disk = words[sign]
			}
		}
	}
	for i := range all {
		if !all[i].Members.Writable {
			all[i].Members.Unready = append(all[i].Members.Unready, client.Unready{Check: "default write level reachable", Why: "Disks."})
		}
	}
}

func TestVerdictCountsWhoTakesWrites(t *testing.T) {
	for _, row := range []struct {
		name    string
		picture []string
		disks   string
		want    []string
		do      string
	}{
		{"one full", []string{"a:+++|w", "b:+++|w", "c:+++|w"}, " f ", []string{
			"DEGRADED: The disk of b is full. Reads and writes continue. Writes stop if one more fails.",
		}, "Free disk space"},
		{"one of five failed", []string{"a:+++++|w", "b:+++++|w", "c:+++++|w", "d:+++++|w", "e:+++++|w"}, "F    ", []string{
			"DEGRADED: The disk of a failed. Reads and writes continue. Writes continue if 1 more fails.",
		}, "restart the node"},
		{"two full", []string{"a:+++|", "b:+++|", "c:+++|"}, "ff ", []string{
			"NO WRITES: Writes fail, but reads continue: 2 of 3 members must store each write, but 1 can: the disks of a and b are full.",
		}, "Free disk space on a and b, or delete keys"},
		{"two failed, one of which cannot be asked from here", []string{"a:+++|", "b:+++|", "c"}, " FF", []string{
			"NO WRITES: Writes fail, but reads continue: 2 of 3 members must store each write, but 1 can: the disks of b and c failed.",
		}, "Then restart the nodes"},
		{"one of each", []string{"a:+++|", "b:+++|", "c:+++|"}, "f F", []string{
			"NO WRITES: Writes fail, but reads continue: 2 of 3 members must store each write, but 1 can: the disk of a is full, and that of c failed.",
		}, "Free disk space on a"},
		{"one hangs", []string{"a:+++|w", "b:+++|w", "c:+++|w"}, "  h", []string{
			"DEGRADED: The disk of c is not responding. Reads and writes continue. Writes stop if one more fails.",
		}, "frozen"},
		{"all, each in its way", []string{"a:+++|", "b:+++|", "c:+++|"}, "hfF", []string{
			"NO WRITES: Writes fail, but reads continue: 2 of 3 members must store each write, but 0 can: the disk of b is full, that of c failed, and that of a is not responding.",
		}, "when the disk responds"},
		{"one full, one dead", []string{"a:++-|", "b:++-|", "c"}, "f  ", []string{
			"NO WRITES: Writes fail, but reads continue: 2 of 3 members must store each write, but 1 can: the disk of a is full.",
			"DEGRADED: c failed at " + since + ".",
		}, "Free disk space on a"},
	} {
		all := views(row.picture...)
		ail(all, row.disks)
		got := Of(all, now)
		if diff := cmp.Diff(row.want, told(got)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", row.name, diff)
		}
		checkInvariants(t, row.name, got)
		if !strings.Contains(got.Problems[0].Do, row.do) {
			t.Errorf("%s: got the advice %q, want %q", row.name, got.Problems[0].Do, row.do)
		}
	}
}
