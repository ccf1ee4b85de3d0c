package nearby

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/hashicorp/mdns"
	"github.com/miekg/dns"
)

const service = "_snakes._tcp"

// Beacon discovers the other nodes of a cluster, and responds to their queries.
type Beacon struct {
	// ID identifies this process, and Cluster is the cluster name.
	ID, Cluster string
	// Address returns the HOST:PORT of this node. It may change.
	Address func() string
	// LookupHost returns the addresses of that HOST, which may be an IP address.
	LookupHost func(ctx context.Context, host string) ([]netip.Addr, error)
}

// parseAnswer returns the addresses in the answer section of a response, if the response comes from
// another node with the same cluster name.
func (b *Beacon) parseAnswer(answer []dns.RR) (found []netip.AddrPort) {
	var port uint16
	var ours bool
	for _, r := range answer {
		switch r := r.(type) {
		case *dns.SRV:
			if r.Target == b.hostName() {
				return nil
			}
			port = r.Port
		case *dns.TXT:
			ours = slices.Contains(r.Txt, "cluster="+b.Cluster)
		}
	}
	if !ours || port == 0 {
		return nil
	}
	for _, r := range answer {
		var ip netip.Addr
		switch r := r.(type) {
		case *dns.A:
			ip, _ = netip.AddrFromSlice(r.A)
		case *dns.AAAA:
			ip, _ = netip.AddrFromSlice(r.AAAA)
		}
		if ip.IsValid() {
			found = append(found, netip.AddrPortFrom(ip.Unmap(), port))
		}
	}
	return found
}

// hostName returns the host name in this node's SRV record.
func (b *Beacon) hostName() string { return b.ID + ".local." }

// Records implements mdns.Zone. It rebuilds the records on every call, because the node's address
// may change.
func (b *Beacon) Records(q dns.Question) []dns.RR {
	host, port, err := net.SplitHostPort(b.Address())
	if err != nil {
		return nil // the node has no address yet
	}
	n, _ := strconv.Atoi(port)
	addresses, err := b.LookupHost(context.Background(), host)
	if err != nil {
		return nil
	}
	var ips []net.IP
	for _, ip := range addresses {
		ips = append(ips, ip.AsSlice())
	}
	zone, err := mdns.NewMDNSService(b.ID, service, "", b.hostName(), n, ips, []string{"cluster=" + b.Cluster})
	if err != nil {
		return nil
	}
	return zone.Records(q)
}
