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

// findSocketUser finds the socket at from that is connected to to in the tables of the kernel (see
// its Documentation/networking/proc_net_tcp.rst). It reads both tables, because an IPv6 socket can
// have a connection of IPv4.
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

// hidesUsers reports whether the user namespace of this process lacks users of the machine, as with
// PrivateUsers=yes in a unit of systemd, and in some containers. All of these appear as nobody.
func hidesUsers() bool {
	table, err := os.ReadFile("/proc/self/uid_map")
	if errors.Is(err, fs.ErrNotExist) {
		return false // the kernel has no user namespaces
	}
	return err != nil || !mapsAllUsers(string(table))
}

// mapsAllUsers reports whether table, in the format of user_namespaces(7), has every user id. Each
// line has the first id in the namespace, the first one outside, and how many there are.
func mapsAllUsers(table string) bool {
	var mapped uint64
	for line := range strings.Lines(table) {
		if fields := strings.Fields(line); len(fields) == 3 {
			count, _ := strconv.ParseUint(fields[2], 10, 32) // 0 after an error, which maps nobody
			mapped += count
		}
	}
	return mapped >= math.MaxUint32 // the last of the 2^32 ids means "no user"
}

// timeWait is the state of a connection that its process has closed. The kernel names no user for
// it.
const timeWait = "06"

// findSocketOwner returns the id of the user that opened the socket at from that is connected to
// to.
func findSocketOwner(table io.Reader, from, to netip.AddrPort) (uid int, found bool) {
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		// The fields are number, local address, remote address, state, and the user as the 8th.
		fields := strings.Fields(lines.Text())
		if len(fields) < 8 || fields[3] == timeWait || !isAddress(fields[1], from) || !isAddress(fields[2], to) {
			continue
		}
		uid, err := strconv.Atoi(fields[7])
		return uid, err == nil
	}
	_ = lines.Err() // a table that cannot be read names no owner, like one that lacks the socket
	return 0, false
}

// isAddress reports whether text, such as 0100007F:2328, stands for address. It has groups of four
// bytes in the byte order of this machine, and the port.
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
