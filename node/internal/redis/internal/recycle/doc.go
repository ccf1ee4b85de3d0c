// Package recycle lets a connection reuse the objects that each of its commands needs.
//
// Unlike a sync.Pool, a [List] belongs to one connection, so even a stale reference cannot reach the command of another
// client. Between two batches the list is held only weakly, so the next garbage collection frees that of an idle
// connection.
//
// A released object is zero, so a late read of its pointers panics. With the race detector, a late write panics too,
// and every other object is dropped instead of reused, so that it stays zero.
package recycle
