package clientconn

import "time"

// processStart is when this process began, to some milliseconds.
var processStart = time.Now()

// sinceStart returns t in nanoseconds since this process began, to be kept in an atomic. Unlike
// Unix time it comes from the monotonic clock, so that setting the wall clock changes no timeout.
func sinceStart(t time.Time) int64 { return int64(t.Sub(processStart)) }
