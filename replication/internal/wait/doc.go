// Package wait provides synchronization primitives: a [Notifier] that broadcasts changes, a
// [Signal] that wakes one goroutine, a [KeyMutex] that locks individual keys, [Until], which waits
// for a condition, and a [Sleep] that a context can cancel. It knows nothing about replication.
package wait
