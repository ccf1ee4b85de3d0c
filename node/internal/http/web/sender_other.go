//go:build !linux

package web

import "net/netip"

func findSocketUser(netip.AddrPort, netip.AddrPort) Sender { return SenderUnknown }
