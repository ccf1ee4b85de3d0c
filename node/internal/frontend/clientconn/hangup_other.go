//go:build !linux

package clientconn

import "net"

// hasHungUp always returns false. Abandoned writes are detected only on Linux.
func hasHungUp(net.Conn) bool { return false }
