//go:build !linux

package clientconn

// Delivery reports all written bytes as acknowledged. TCP acknowledgements are tracked only on Linux.
func (c *Conn) Delivery() (acknowledged, pending uint64, ok bool) { return 0, 0, true }
