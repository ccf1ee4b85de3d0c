package clientconn

import (
	"net"
	"time"
)

// ForRequest returns a Conn for the Redis commands of one HTTP request on c. It reports the disconnects,
// interruptions and acknowledgements of c. Reading, writing and closing must be left to the HTTP server.
func (c *Tracked) ForRequest() *Conn { return &Conn{Conn: requestConn{c}, tracked: c} }

type requestConn struct{ net.Conn }

// SetReadDeadline does nothing, because net/http would take a timeout for a disconnect.
func (requestConn) SetReadDeadline(time.Time) error { return nil }
