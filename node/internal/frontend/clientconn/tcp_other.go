//go:build !linux

package clientconn

import "net"

// Cork does nothing, because only Linux has TCP_CORK.
func (c *Conn) Cork() {}

// Delivery reports all written bytes as acknowledged. TCP acknowledgements are tracked only on Linux.
func (c *Conn) Delivery() (acknowledged, pending uint64, ok bool) { return 0, 0, true }

// hasHungUp always returns false. Abandoned writes are detected only on Linux.
func hasHungUp(net.Conn) bool { return false }
