package osinfo

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// ErrNoSocketTable is wrapped by the error of [VisitSockets] if the IPv4 table cannot be opened.
var ErrNoSocketTable = errors.New("cannot list the TCP sockets")

// Socket is a TCP socket. IPv4 addresses are never mapped to IPv6.
type Socket struct {
	Local, Remote netip.AddrPort // the remote port of a listener is 0
	UID           int
}

// VisitSockets calls visit for the TCP sockets of this network namespace until it returns false. It
// skips sockets that are closed or not yet accepted, because Linux may list them as root's.
func VisitSockets(visit func(Socket) bool) error {
	v4, err := os.Open("/proc/self/net/tcp")
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoSocketTable, err)
	}
	defer v4.Close()
	v6, err := os.Open("/proc/self/net/tcp6")
	if errors.Is(err, fs.ErrNotExist) { // IPv6 is disabled
		return visitTable(v4, visit)
	} else if err != nil {
		return err
	}
	defer v6.Close()
	return visitTable(io.MultiReader(v4, v6), visit)
}

// visitTable parses the format in the kernel's Documentation/networking/proc_net_tcp.rst.
func visitTable(table io.Reader, visit func(Socket) bool) error {
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		// The first fields are the index, local address, remote address and state. The user is the
		// eighth, and the inode the tenth.
		fields := strings.Fields(lines.Text())
		if len(fields) < 10 || fields[0] == "sl" || fields[9] == "0" {
			continue
		}
		s := Socket{Local: parseAddress(fields[1]), Remote: parseAddress(fields[2])}
		var err error
		if s.UID, err = strconv.Atoi(fields[7]); err != nil || !s.Local.IsValid() || !s.Remote.IsValid() {
			return fmt.Errorf("invalid line in the table of TCP sockets: %q", lines.Text())
		}
		if !visit(s) {
			return nil
		}
	}
	return lines.Err()
}

// parseAddress parses text such as 0100007F:2328, whose host consists of 32-bit words in native
// byte order. The result is invalid if text is.
func parseAddress(text string) netip.AddrPort {
	host, port, _ := strings.Cut(text, ":")
	number, portErr := strconv.ParseUint(port, 16, 16)
	b, err := hex.DecodeString(host)
	if portErr != nil || err != nil || len(b)%4 != 0 {
		return netip.AddrPort{}
	}
	for i := 0; i < len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	ip, _ := netip.AddrFromSlice(b)
	return netip.AddrPortFrom(ip.Unmap(), uint16(number))
}
