//go:build !unix

package main

// isOwnedByCaller reports true, because this system has no Unix file owners.
func (p program) isOwnedByCaller(string) bool { return true }
