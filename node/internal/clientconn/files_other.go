//go:build !unix

package clientconn

// openFiles returns how many files and connections this process may open. There is no such limit
// here.
func openFiles() int { return 4 * maxConnections }
