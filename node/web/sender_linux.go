package web

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"math"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// findSocketUser classifies the owner of the local socket with the given source and destination. It
// searches the kernel's tables (Documentation/networking/proc_net_tcp.rst) for both address
// families, because an IPv6 socket can carry an IPv4 connection.
func findSocketUser(from, to netip.AddrPort) Sender {
	for _, table := range []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"} {
		file, err := os.Open(table)
		if err != nil {
			if table == "/proc/self/net/tcp6" {
				break // this machine has no IPv6
			}
			return SenderUnknown
		}
		uid, found := findSocketOwner(file, from, to)
		_ = file.Close() // it was only read
		if found && uid == nobodyUser && hidesUsers() {
			return SenderHidden
		}
		if found {
			return senderOfUser(uid, os.Geteuid())
		}
	}
	return SenderElsewhere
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

// findSocketOwner returns the user id of the socket in table with the given source and destination.
// It skips sockets without an inode. Their process has closed them, and Linux may list them as root's.
func findSocketOwner(table io.Reader, from, to netip.AddrPort) (uid int, found bool) {
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		// The first fields are the index, local address, remote address and state. The user is the
		// eighth, and the inode the tenth.
		fields := strings.Fields(lines.Text())
		if len(fields) < 10 || fields[9] == "0" || !isAddress(fields[1], from) || !isAddress(fields[2], to) {
			continue
		}
		uid, err := strconv.Atoi(fields[7])
		return uid, err == nil
	}
	_ = lines.Err() // an unreadable table is treated like one without the socket
	return 0, false
}

// isAddress reports whether text, such as 0100007F:2328, encodes address. The host consists of
// 32-bit words in native byte order.
func isAddress(text string, address netip.AddrPort) bool {
	host, port, _ := strings.Cut(text, ":")
	if number, err := strconv.ParseUint(port, 16, 16); err != nil || uint16(number) != address.Port() {
		return false
	}
	b, err := hex.DecodeString(host)
	if err != nil || len(b)%4 != 0 {
		return false
	}
	for i := 0; i < len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	ip, ok := netip.AddrFromSlice(b)
	return ok && ip.Unmap() == address.Addr().Unmap().WithZone("")
}
