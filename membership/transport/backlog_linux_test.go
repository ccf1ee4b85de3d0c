package transport

import (
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// testBacklog records the first bytes of the connections that a backlog admits and sheds.
type testBacklog struct {
	backlog
	t                *testing.T
	listener         *net.TCPListener
	dialer           net.Dialer
	admitted, closed []string
}

func newTestBacklog(t *testing.T, limit int) *testBacklog {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	record := func(to *[]string) func(int) {
		return func(fd int) {
			text := make([]byte, 16)
			n, _ := unix.Read(fd, text)
			*to = append(*to, string(text[:max(0, n)]))
			unix.Close(fd)
		}
	}
	b := &testBacklog{t: t, listener: listener}
	b.backlog = backlog{limit: limit, admit: record(&b.admitted), shed: record(&b.closed)}
	b.bySource = make(map[netip.Addr]int)
	b.isUrgent = func(first []byte) bool { return string(first) == "health" }
	return b
}

func (b *testBacklog) dial(text string) net.Conn {
	c, err := b.dialer.Dial("tcp", b.listener.Addr().String())
	if err == nil {
		_, err = io.WriteString(c, text)
	}
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { c.Close() })
	return c
}

// connect returns a connection that the backlog has accepted.
func (b *testBacklog) connect(text string) net.Conn {
	total := func() int { return len(b.waiting) + len(b.admitted) + len(b.closed) }
	before := total()
	c := b.dial(text)
	eventually(b.t, "the connection is accepted", func() bool {
		b.fill(b.listener)
		return total() > before
	})
	return c
}

// setWait changes how long all connections have waited. A negative time stays short on a busy machine.
func (b *testBacklog) setWait(d time.Duration) {
	for i := range b.waiting {
		b.waiting[i].since = time.Now().Add(-d)
	}
}

func (b *testBacklog) drain(wantAdmitted, wantClosed []string) {
	b.t.Helper()
	for len(b.waiting) > 0 {
		b.admitSome(1)
	}
	if !slices.Equal(b.admitted, wantAdmitted) || !slices.Equal(b.closed, wantClosed) {
		b.t.Errorf("admitted %q and shed %q, want %q and %q", b.admitted, b.closed, wantAdmitted, wantClosed)
	}
}

func TestLongWaitReversesTheBacklogAndShedsAbandonedConnections(t *testing.T) {
	for wait, want := range map[time.Duration][2][]string{
		-time.Hour: {{"a", "left", "b"}, nil},
		time.Hour:  {{"b", "a"}, {"left"}},
	} {
		b := newTestBacklog(t, 10)
		b.connect("a")
		b.connect("left").Close()
		b.connect("b")
		eventually(t, "the hang-up arrives", func() bool { return hasHungUp(b.waiting[1].fd) })
		b.setWait(wait)
		b.drain(want[0], want[1])
	}
}

func TestUrgentConnectionsSkipTheBacklog(t *testing.T) {
	b := newTestBacklog(t, 10)
	awaitUrgent := func() {
		eventually(t, "only the client waits", func() bool {
			b.peekAgain()
			return len(b.waiting) == 1
		})
	}
	b.connect("client")
	b.connect("\xf4")
	awaitUrgent()
	if _, err := io.WriteString(b.connect(""), "health"); err != nil {
		t.Fatal(err)
	}
	awaitUrgent()
	b.drain([]string{"\xf4", "health", "client"}, nil)
}

func TestFullBacklogShedsItsOldestConnectionAfterItsGrace(t *testing.T) {
	b := newTestBacklog(t, 2)
	b.connect("a")
	b.connect("b")
	b.setWait(time.Hour)
	b.connect("c")
	b.setWait(-time.Hour)
	b.dial("d")
	b.fill(b.listener)
	b.drain([]string{"b", "c"}, []string{"a"})
}

func TestLateConnectionStartsABacklogThatDeliversTheNext(t *testing.T) {
	b := newTestBacklog(t, 0)
	b.dial("late")
	late, err := b.listener.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the connection counts as late", func() bool { return isAcceptedLate(late) })
	b.dial("next")
	cfg := Config{}.withDefaults()
	tr := &Transport{cfg: cfg, logger: cfg.Logger, tcp: b.listener, requests: newConsumer(), unclaimed: newUnclaimed(10)}
	var acceptErr error
	tr.acceptAll(t.Context(), func() (*net.TCPConn, error) {
		defer func() { acceptErr = net.ErrClosed }()
		return late, acceptErr
	})
	var got []string
	for range 2 {
		text, _ := io.ReadAll(io.LimitReader(accept(t, tr.Requests()), 4))
		got = append(got, string(text))
	}
	if slices.Sort(got); !slices.Equal(got, []string{"late", "next"}) {
		t.Errorf("got the connections %q, want late and next", got)
	}
}

func TestAddressWithFewConnectionsPrecedesAFlood(t *testing.T) {
	b := newTestBacklog(t, 100)
	flood := func() {
		b.dialer.LocalAddr = nil
		for range 2 * fewConnections {
			b.connect("flood")
		}
	}
	flood()
	b.dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}
	b.connect("probe")
	flood()
	b.setWait(time.Hour)
	b.drain(append([]string{"probe"}, slices.Repeat([]string{"flood"}, 4*fewConnections)...), nil)
	if len(b.bySource) > 0 {
		t.Errorf("the empty backlog counts %v", b.bySource)
	}
}
