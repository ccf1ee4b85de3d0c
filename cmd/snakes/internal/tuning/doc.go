// Package tuning adjusts the Go runtime and the kernel's settings for a process that runs nodes: the memory limit, the
// garbage collector, huge pages, timer slack, and what a crash leaves behind.
//
// All of these are global, so only a main package may call it. An application that embeds a node keeps its own
// settings. GOMEMLIMIT, GOGC and GOTRACEBACK take precedence, and a setting that a platform lacks is skipped.
package tuning
