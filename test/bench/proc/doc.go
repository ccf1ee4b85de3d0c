// Package proc reads the CPU time, memory use, bytes written and network traffic of processes from /proc.
// It requires Linux; on other systems every call returns an error.
//
// This package is not a public API and may change in any release.
//
// The kernel counts a page as written when a process dirties it, whether or not it ever reaches the
// disk. On file systems with large folios, one dirty page counts as up to 2 MiB. Written therefore
// shows whether a process writes, but not how much the disk has to write.
//
//	before, err := proc.Sum(pids)
//	...
//	after, err := proc.Sum(pids)
//	fmt.Println(after.CPU - before.CPU)
package proc
