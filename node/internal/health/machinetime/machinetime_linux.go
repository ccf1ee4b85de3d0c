package machinetime

import (
	"os"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// NewUptime returns a function that returns the machine's uptime, including time spent suspended.
func NewUptime() func() time.Duration { return cacheUptime(time.Now, readUptime) }

// readUptime reads the uptime from the kernel. See clock_gettime(2).
func readUptime() time.Duration {
	var up unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &up); err != nil {
		panic(err) // CLOCK_BOOTTIME has been available since Linux 2.6.39
	}
	return time.Duration(up.Nano())
}

// cacheUptime returns a function that is equivalent to read but about ten times faster, because now
// needs no system call. It extrapolates from the last reading as long as the monotonic clock and
// the wall clock have advanced equally. They diverge when the machine is suspended, which stops
// only the monotonic clock.
func cacheUptime(now func() time.Time, read func() time.Duration) func() time.Duration {
	type reading struct {
		at time.Time
		up time.Duration
	}
	const tolerance = 100 * time.Microsecond
	var last atomic.Pointer[reading]
	return func() time.Duration {
		at := now()
		if r := last.Load(); r != nil {
			since := at.Sub(r.at)
			if (at.Round(0).Sub(r.at.Round(0)) - since).Abs() < tolerance {
				return r.up + since
			}
		}
		up := read()
		if now().Sub(at) < tolerance { // otherwise the process was paused between the two readings
			last.Store(&reading{at, up})
		}
		return up
	}
}

// BootID returns the random ID of the current boot, or "" if it is unavailable. See random(4).
func BootID() string {
	// Without the ID, the node falls back to the wall clock to measure its downtime.
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

// IsUnsynchronised reports whether the kernel marks the wall clock as unsynchronised. It returns
// false if the state is unavailable. Without a mode, adjtimex(2) only reads the state and needs no
// capability.
func IsUnsynchronised() bool { return saysUnsynchronised(unix.Adjtimex(new(unix.Timex))) }

// saysUnsynchronised reports whether the results of adjtimex indicate an unsynchronised clock.
func saysUnsynchronised(state int, err error) bool { return err == nil && state == unix.TIME_ERROR }
