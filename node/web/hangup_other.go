//go:build !linux

package web

import "net"

// hasHungUp always returns false. Abandoned writes are detected only on Linux.
func hasHungUp(net.Conn) bool { return false }
