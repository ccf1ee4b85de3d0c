//go:build !linux

package transport

// StopHandshakes does nothing on this system.
func (t *Transport) StopHandshakes() {}
