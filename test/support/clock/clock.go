package clock

import (
	"time"
	"unsafe"
)

// Moved returns t with its wall clock moved by d, in whole seconds, and its monotonic reading
// unchanged. t must have one. No method of [time.Time] does that.
func Moved(t time.Time, d time.Duration) time.Time {
	// The first field has a flag in its highest bit, then the seconds, then 30 bits for nanoseconds
	// (time/time.go, type Time).
	*(*uint64)(unsafe.Pointer(&t)) += uint64(int64(d/time.Second)) << 30
	return t
}
