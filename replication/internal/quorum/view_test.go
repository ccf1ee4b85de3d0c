package quorum

import "testing"

func TestShouldAskMajorityWhileTheDiskRejectsWrites(t *testing.T) {
	up := Member{Live: true, Synced: true}
	for name, row := range map[string]struct {
		disk   Disk
		others []Member
		want   bool
	}{
		"healthy":           {"", []Member{up, up}, false},
		"full disk":         {DiskFull, []Member{up, up}, true},
		"failed disk":       {DiskFailed, []Member{up, {}}, true},
		"full index":        {MemoryFull, []Member{up, up}, false},
		"no majority":       {DiskFull, []Member{{}, {}}, false},
		"peer catching up":  {DiskFull, []Member{{Live: true}, {}}, false},
		"without any peers": {DiskFull, nil, false},
	} {
		view := View{Self: "a", Rosters: [][]string{nil}}
		view.Members = append([]Member{{Live: true, Synced: true, Disk: row.disk}}, row.others...)
		for i := range view.Members {
			view.Members[i].ID = string(rune('a' + i))
			view.Rosters[0] = append(view.Rosters[0], view.Members[i].ID)
		}
		if got := NewView(view, nil).ShouldAskMajority(); got != row.want {
			t.Errorf("%s: got %t, want %t", name, got, row.want)
		}
	}
}
