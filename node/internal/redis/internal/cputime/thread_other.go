//go:build !linux && !darwin && !freebsd && !windows

package cputime

import "time"

var processStart = time.Now()

// threadTime returns wall-clock time, which is an upper bound on the CPU time of the thread.
func threadTime() time.Duration { return time.Since(processStart) }
