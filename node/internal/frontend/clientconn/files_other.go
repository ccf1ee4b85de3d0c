//go:build !unix

package clientconn

// openFiles returns a value that allows maxConnections, because this platform has no file
// descriptor limit.
func openFiles() int { return 4 * maxConnections }
