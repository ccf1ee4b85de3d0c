package transport

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// See Overload in the package documentation.
const (
	// maxLag is the delay in accepting from which the process counts as short of CPU time.
	maxLag = 50 * time.Millisecond
	// The backlog admits one connection per admitInterval. It skips the intervals in which the process does not run.
	// That number doubles with each calmTime without a lag, which exceeds the usual period of a CPU quota.
	admitInterval = 2 * time.Millisecond
	calmTime      = 150 * time.Millisecond
	maxDoublings  = 10
	// longWait is the wait after which the newest connection goes first, and a client that has hung up is not served.
	// A shorter wait spares the clients that close their side after sending a request.
	longWait = 250 * time.Millisecond
	// The first fewConnections of an address then precede the others. That lets through the TLS probes of a kubelet,
	// which cannot be recognized.
	fewConnections = 4
	// peekInterval is the shortest time between two checks of a connection that has sent nothing.
	peekInterval = 20 * time.Millisecond
	// peekBytes is enough for the first message of TLS.
	peekBytes = 4 << 10
)

// backlog holds accepted connections as bare descriptors. A net.Conn would double the cost of shedding one. The
// system calls that never block are raw, because the goroutine would otherwise lose its turn to thousands of others.
type backlog struct {
	limit    int
	isUrgent func(first []byte) bool
	// admit and shed take over a descriptor.
	admit, shed func(fd int)

	waiting  []waitingConn      // oldest first
	bySource map[netip.Addr]int // counts them
	peekedAt time.Time
	first    [peekBytes]byte
}

type waitingConn struct {
	fd         int
	since      time.Time
	source     netip.Addr
	isAmongFew bool // see fewConnections
	// peekAt is when to look for its first bytes again, or zero if they have arrived.
	peekAt time.Time
}

// isAcceptedLate reports whether a new connection has waited in the kernel for more than maxLag.
func isAcceptedLate(tcp *net.TCPConn) (isLate bool) {
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails only on a closed connection
			// Nothing has been sent yet, so Last_data_sent is the age of the connection.
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			isLate = err == nil && int64(info.Last_data_sent) > maxLag.Milliseconds()
		})
	}
	return isLate
}

func hasHungUp(fd int) bool {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	return err == nil && info.State != unix.BPF_TCP_ESTABLISHED // the BPF_ names are those of the TCP states
}

// runBacklog accepts connections through a backlog, until that is empty and the process has CPU time to spare.
func (t *Transport) runBacklog(ctx context.Context) {
	b := t.newBacklog(ctx)
	for laggedAt := time.Now(); ctx.Err() == nil && (len(b.waiting) > 0 || time.Since(laggedAt) < calmTime); {
		began := time.Now()
		b.fill(t.tcp)
		b.peekAgain()
		b.admitSome(1 << min(began.Sub(laggedAt)/calmTime, maxDoublings))
		time.Sleep(admitInterval)
		if time.Since(began) > maxLag {
			laggedAt = time.Now()
		}
	}
	for _, w := range b.waiting {
		b.shed(w.fd)
	}
}

func (t *Transport) newBacklog(ctx context.Context) *backlog {
	b := &backlog{limit: t.cfg.MaxUnclaimed, isUrgent: t.cfg.IsUrgent, bySource: make(map[netip.Addr]int)}
	b.shed = func(fd int) {
		t.count(&t.stats.Evicted)
		_, _, _ = unix.RawSyscall(unix.SYS_CLOSE, uintptr(fd), 0, 0) // nothing was read or written
	}
	b.admit = func(fd int) {
		file := os.NewFile(uintptr(fd), "connection")
		defer file.Close()
		conn, err := net.FileConn(file)
		switch {
		case err != nil:
			t.count(&t.stats.AcceptErrors)
		case conn.RemoteAddr() == nil: // the client has reset it
			_ = conn.Close()
		default:
			t.admit(ctx, conn.(*net.TCPConn))
		}
	}
	return b
}

// fill takes connections from the kernel without waiting. At the limit, each sheds the oldest one after its grace.
func (b *backlog) fill(listener *net.TCPListener) {
	raw, err := listener.SyscallConn()
	var fd uintptr
	var errno unix.Errno
	var remote unix.RawSockaddrInet6
	accept := func(from uintptr) {
		size := uint32(unix.SizeofSockaddrInet6)
		fd, _, errno = unix.RawSyscall6(unix.SYS_ACCEPT4,
			from, uintptr(unsafe.Pointer(&remote)), uintptr(unsafe.Pointer(&size)), unix.SOCK_CLOEXEC, 0, 0)
	}
	for range b.limit {
		mustWait := len(b.waiting) == b.limit && time.Since(b.waiting[0].since) < grace
		if mustWait || err != nil || raw.Control(accept) != nil || errno != 0 { // acceptAll reports a lasting error
			return
		}
		w := waitingConn{fd: int(fd), since: time.Now(), source: netip.AddrFrom16(remote.Addr)}
		if remote.Family == unix.AF_INET {
			w.source = netip.AddrFrom4((*unix.RawSockaddrInet4)(unsafe.Pointer(&remote)).Addr)
		}
		if b.admitIfUrgent(&w) {
			continue
		}
		if len(b.waiting) == b.limit {
			b.shed(b.take(0).fd)
		}
		b.bySource[w.source]++
		w.isAmongFew = b.bySource[w.source] <= fewConnections
		b.waiting = append(b.waiting, w)
	}
}

// peekAgain admits the urgent connections whose first bytes have arrived late.
func (b *backlog) peekAgain() {
	if time.Since(b.peekedAt) < peekInterval {
		return
	}
	b.peekedAt = time.Now()
	for i := len(b.waiting) - 1; i >= 0; i-- {
		if w := &b.waiting[i]; !w.peekAt.IsZero() && w.peekAt.Before(b.peekedAt) && b.admitIfUrgent(w) {
			b.take(i)
		}
	}
}

func (b *backlog) admitIfUrgent(w *waitingConn) bool {
	n, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM,
		uintptr(w.fd), uintptr(unsafe.Pointer(&b.first)), peekBytes, unix.MSG_PEEK|unix.MSG_DONTWAIT, 0, 0)
	w.peekAt = time.Time{}
	if errno == unix.EAGAIN {
		w.peekAt = time.Now().Add(time.Since(w.since))
	}
	isUrgent := errno == 0 && n > 0 && (b.first[0] == gossipByte || b.isUrgent(b.first[:n]))
	if isUrgent {
		b.admit(w.fd)
	}
	return isUrgent
}

// admitSome admits up to count connections, and sheds the abandoned ones that it meets.
func (b *backlog) admitSome(count int) {
	for began := time.Now(); count > 0 && len(b.waiting) > 0 && time.Since(began) < maxLag; {
		next := b.take(b.nextIndex())
		if time.Since(next.since) > longWait && hasHungUp(next.fd) {
			b.shed(next.fd)
		} else {
			b.admit(next.fd)
			count--
		}
	}
}

func (b *backlog) nextIndex() int {
	if time.Since(b.waiting[0].since) <= longWait {
		return 0
	}
	for i := range slices.Backward(b.waiting) {
		if b.waiting[i].isAmongFew {
			return i
		}
	}
	return len(b.waiting) - 1
}

// take removes the connection with index i.
func (b *backlog) take(i int) waitingConn {
	w := b.waiting[i]
	if i == 0 {
		b.waiting = b.waiting[1:]
	} else {
		b.waiting = slices.Delete(b.waiting, i, i+1)
	}
	if b.bySource[w.source]--; b.bySource[w.source] == 0 {
		delete(b.bySource, w.source)
	}
	return w
}
