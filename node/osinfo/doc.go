// Package osinfo reads the facts about the machine that both the node and the CLI need: the
// available memory and, on Linux, the TCP sockets.
//
// This package is not a public API and may change in any release.
package osinfo
