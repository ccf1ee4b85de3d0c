//go:build !linux

package transport

import (
	"context"
	"net"
)

// Other systems do not report the age of a connection, so they admit all connections immediately.

func isAcceptedLate(*net.TCPConn) bool { return false }

func (t *Transport) runBacklog(context.Context) {}
