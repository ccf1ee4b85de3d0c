package clientconn

import "time"

// processStart is approximately when this process started.
var processStart = time.Now()

// sinceStart returns t in nanoseconds since processStart, so that it fits in an atomic integer.
// Unlike Unix time it uses the monotonic clock, so setting the wall clock does not affect timeouts.
func sinceStart(t time.Time) int64 { return int64(t.Sub(processStart)) }
