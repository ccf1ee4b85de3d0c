package web

import (
	"net"
	"net/netip"
	"testing"
)

func TestTheKernelNamesTheUserOfAConnection(t *testing.T) {
	for _, listen := range []string{"127.0.0.1:0", "[::1]:0", ":0"} {
		for _, dial := range []string{"tcp4", "tcp6"} {
			l, err := net.Listen("tcp", listen)
			if err != nil {
				t.Skipf("this machine has no IPv6: %v", err)
			}
			_, port, _ := net.SplitHostPort(l.Addr().String())
			client, err := net.Dial(dial, net.JoinHostPort(map[string]string{"tcp4": "127.0.0.1", "tcp6": "::1"}[dial], port))
			if err != nil {
				_ = l.Close()
				continue // it listens to the other IP alone
			}
			server, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			from, to := server.RemoteAddr().(*net.TCPAddr).AddrPort(), server.LocalAddr().(*net.TCPAddr).AddrPort()
			if got := findSocketUser(from, to); got != SenderPerson {
				t.Errorf("listening at %s, %s: got %v, want this process", listen, dial, got)
			}
			if got := findSocketUser(from, netip.AddrPortFrom(to.Addr(), to.Port()^1)); got != SenderElsewhere {
				t.Errorf("listening at %s, %s, another port: got %v, want no socket", listen, dial, got)
			}
			_ = client.Close()
			if got := findSocketUser(from, to); got != SenderElsewhere {
				t.Errorf("listening at %s, %s, closed by the client: got %v, want no owner", listen, dial, got)
			}
			_, _ = server.Close(), l.Close()
		}
	}
}

func TestProxiesAreKnownByTheirUser(t *testing.T) {
	for uid, want := range map[int]Sender{
		0: SenderPerson, 33: SenderService, 998: SenderPerson, 999: SenderService, 1000: SenderPerson, 60000: SenderPerson,
		61184: SenderService, 65534: SenderService, 100100: SenderPerson, 1234600500: SenderPerson,
	} {
		if got := senderOfUser(uid, 998); got != want {
			t.Errorf("user %d where the node is 998: got %v, want %v", uid, got, want)
		}
	}
}

func TestUsersAreHiddenUnlessAllAreMapped(t *testing.T) {
	for table, want := range map[string]bool{
		"         0          0 4294967295\n": true,
		"0 0 1\n1 1 4294967294\n":            true,  // in pieces
		"0 0 1\n998 998 1\n":                 false, // PrivateUsers=yes, with the service as 998
		"0 100000 65536\n":                   false, // a container
		"":                                   false, // nothing is mapped yet
	} {
		if got := mapsAllUsers(table); got != want {
			t.Errorf("%q: got %v, want %v", table, got, want)
		}
	}
}
