package admin

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestTheShortagesOfACopy(t *testing.T) {
	const mib = 1 << 20
	size := copySize{diskBytes: 100 * mib, files: 1000, indexBytes: 10 * mib}
	for name, row := range map[string]struct {
		disk  client.Disk
		index client.Index
		want  string
	}{
		"unknown limits": {},
		"just enough": {
			disk:  client.Disk{Size: 400 * mib, Free: 110 * mib, Inodes: 5000, FreeInodes: 1100},
			index: client.Index{Limit: 21 * mib, Used: 10 * mib},
		},
		"disk space": {
			disk: client.Disk{Size: 400 * mib, Free: 100 * mib},
			want: "b lacks 10MiB of disk space (the copy needs 110MiB)",
		},
		"inodes": {
			disk: client.Disk{Inodes: 5000, FreeInodes: 600},
			want: "b lacks 500 inodes (the copy needs 1100)",
		},
		"index above its limit": {
			index: client.Index{Limit: 20 * mib, Used: 22 * mib},
			want:  "b lacks 11MiB of memory for keys (the copy needs 11MiB)",
		},
	} {
		shortages := size.findShortages(client.Members{Self: "b", Disk: row.disk, Index: row.index})
		if got := strings.Join(shortages, "; "); got != row.want {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
}
