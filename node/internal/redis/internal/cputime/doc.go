// Package cputime measures the CPU time of one goroutine.
//
// A limit on CPU time, unlike a deadline, is not affected by other work on the machine: time that the
// goroutine spends descheduled or blocked does not count.
//
// Operating systems report CPU time per thread, so a running [Stopwatch] locks its goroutine to the
// current thread. Windows updates the figure about every 16 ms. On systems that do not report it
// (those other than Linux, macOS, FreeBSD and Windows) a Stopwatch measures wall-clock time.
package cputime
