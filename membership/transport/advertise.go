package transport

import (
	"fmt"
	"net"
	"net/netip"
)

// FinalAdvertiseAddr implements memberlist.Transport. It returns ip and port, or the bound address
// if ip is empty. It fails if ip is empty and the transport listens on all interfaces, because
// choosing among them is the job of package advertise.
func (t *Transport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	bound := t.Addr()
	if ip == "" && !bound.Addr().IsUnspecified() {
		return bound.Addr().AsSlice(), int(bound.Port()), nil // port is memberlist's default
	}
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return nil, 0, fmt.Errorf("advertise address: %w", err)
	}
	return addr.Unmap().AsSlice(), port, nil
}
