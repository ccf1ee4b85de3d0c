package nearby

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/miekg/dns"
)

func TestOnlyNodesOfTheClusterAreFound(t *testing.T) {
	address := "10.77.0.3:9001"
	b := &Beacon{ID: "0123456789abcdef0123456789abcdef", Cluster: "snakes", Address: func() string { return address }}
	b.LookupHost = func(ctx context.Context, host string) ([]netip.Addr, error) {
		return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	}
	asks := &Beacon{ID: "1123456789abcdef0123456789abcdef", Cluster: "snakes"}
	ask := func(b *Beacon) []dns.RR {
		return b.Records(dns.Question{Name: "_snakes._tcp.local.", Qtype: dns.TypePTR, Qclass: dns.ClassINET})
	}
	for _, want := range []string{"10.77.0.3:9001", "10.77.0.4:9001", "[fd00::4]:9001"} {
		address = want
		if got := asks.parseAnswer(ask(b)); !slices.Equal(got, []netip.AddrPort{netip.MustParseAddrPort(want)}) {
			t.Errorf("at %s: found %v", want, got)
		}
	}
	other := &Beacon{ID: b.ID, Cluster: "snakes2", Address: b.Address, LookupHost: b.LookupHost}
	if got := asks.parseAnswer(ask(other)); got != nil {
		t.Errorf("of another cluster: found %v, want nobody", got)
	}
	if got := b.parseAnswer(ask(b)); got != nil {
		t.Errorf("of itself: found %v, want nobody", got)
	}
	if got := asks.parseAnswer(ask(b)[:1]); got != nil {
		t.Errorf("without port and address: found %v, want nobody", got)
	}
}
