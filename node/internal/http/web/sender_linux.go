package web

import (
	"errors"
	"io/fs"
	"math"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/osinfo"
)

// findSocketUser classifies the owner of the local socket with the given source and destination.
func findSocketUser(from, to netip.AddrPort) Sender {
	from = netip.AddrPortFrom(from.Addr().Unmap().WithZone(""), from.Port())
	to = netip.AddrPortFrom(to.Addr().Unmap().WithZone(""), to.Port())
	uid := -1
	err := osinfo.VisitSockets(func(s osinfo.Socket) bool {
		if s.Local == from && s.Remote == to {
			uid = s.UID
		}
		return uid < 0
	})
	switch {
	case errors.Is(err, osinfo.ErrNoSocketTable):
		return SenderUnknown
	case uid < 0: // an unreadable table is treated like one without the socket
		return SenderElsewhere
	case uid == nobodyUser && hidesUsers():
		return SenderHidden
	}
	return senderOfUser(uid, os.Geteuid())
}

// hidesUsers reports whether the user namespace of this process leaves some users unmapped, as with
// systemd's PrivateUsers=yes and in some containers. Unmapped users appear as nobody.
func hidesUsers() bool {
	table, err := os.ReadFile("/proc/self/uid_map")
	if errors.Is(err, fs.ErrNotExist) {
		return false // the kernel has no user namespaces
	}
	return err != nil || !mapsAllUsers(string(table))
}

// mapsAllUsers reports whether a uid_map covers every user id. Each line has the first id inside
// the namespace, the first id outside it, and a count; see user_namespaces(7).
func mapsAllUsers(table string) bool {
	var mapped uint64
	for line := range strings.Lines(table) {
		if fields := strings.Fields(line); len(fields) == 3 {
			count, _ := strconv.ParseUint(fields[2], 10, 32) // 0 after an error, so the line maps no users
			mapped += count
		}
	}
	return mapped >= math.MaxUint32 // the last of the 2^32 ids means "no user"
}
