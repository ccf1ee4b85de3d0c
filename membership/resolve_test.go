package membership

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/protocol7/snakes/membership/transport"
)

func TestMemberWhoseNameDoesNotResolveIsDialedAtItsGossipAddress(t *testing.T) {
	m, _ := alone(t)
	tr, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0"})
	must(t, err)
	defer tr.Close()
	m.cfg.Transport = tr
	addMembers(t, m, "1")
	i := info{Name: "a", Address: "no..name:9001", At: 1} // the lookup fails without a query
	dead := &memberlist.Node{Name: nodeID("1"), Addr: net.IPv4(127, 0, 0, 2), Port: 9001, Meta: i.encode()}
	gossipDelegate{m}.handleNode(dead, false)
	if got, want := fmt.Sprint(m.dialer.dialTargets(t.Context()).all), "[127.0.0.2:9001]"; got != want {
		t.Errorf("got the targets %s, want %s", got, want)
	}
}

func TestFindUnroutable(t *testing.T) {
	hasRoute := func(ip netip.Addr) bool { return !strings.HasSuffix(ip.String(), "9") }
	for addresses, want := range map[string]string{
		"10.0.0.1 fd00::1":                  "[]",
		"10.0.0.1 fd00::9":                  "[[fd00::9]:1]",
		"10.0.0.9 fd00::1":                  "[10.0.0.9:1]",
		"10.0.0.1 fd00::1 2001:db8::9":      "[[2001:db8::9]:1]",
		"fd00::9":                           "[]",
		"10.0.0.1 10.0.0.9":                 "[]",
		"10.0.0.1 fd00::1 10.0.0.9 fd00::9": "[]",
	} {
		var all []netip.AddrPort
		for ip := range strings.FieldsSeq(addresses) {
			all = append(all, netip.AddrPortFrom(netip.MustParseAddr(ip), 1))
		}
		if got := fmt.Sprint(findUnroutable(all, hasRoute)); got != want {
			t.Errorf("%s: got %s, want %s", addresses, got, want)
		}
	}
}
