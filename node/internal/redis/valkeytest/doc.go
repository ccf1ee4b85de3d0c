// Package valkeytest replays commands and compares the replies with those recorded from Valkey.
//
// This package is not a public API and may change in any release.
//
// A recording lists commands, each followed by the output of redis-cli --no-raw:
//
//	> set k v
//	OK
//	> get k
//	"v"
//
// An empty line deletes all keys, a line that starts with # is a comment, and "..." at the end of a
// reply matches any text. To update a recording, send its commands to Valkey with redis-cli.
package valkeytest
