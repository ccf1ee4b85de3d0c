//go:build !linux

package clientconn

// Cork does nothing, because only Linux has TCP_CORK.
func (c *Conn) Cork() {}
