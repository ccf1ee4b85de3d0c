package node

import (
	"os"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// newUptime returns a function that returns for how long the machine is up, sleep included.
func newUptime() func() time.Duration { return cacheUptime(time.Now, readUptime) }

// readUptime asks the kernel for the uptime, see clock_gettime(2).
func readUptime() time.Duration {
	var up unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &up); err != nil {
		panic(err) // Linux has had it since 2.6.39
	}
	return time.Duration(up.Nano())
}

// cacheUptime returns a function that returns what read does, in a tenth of the time: now needs no
// system call. While the machine sleeps, its monotonic clock stands still and its wall clock goes
// on. So the last reading counts as long as the two agree.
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
		if now().Sub(at) < tolerance { // else this process was paused in between
			last.Store(&reading{at, up})
		}
		return up
	}
}

// bootID returns the random number of this start of the machine, or "" (random(4)).
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, only the wall clock tells how long a node was down
	return strings.TrimSpace(string(id))
}

// isUnsynchronised reports whether the kernel says that no program keeps the wall clock right. It
// is false if the kernel says nothing. See adjtimex(2): without a mode it changes nothing, and needs
// no capability.
func isUnsynchronised() bool { return saysUnsynchronised(unix.Adjtimex(new(unix.Timex))) }

// saysUnsynchronised reports whether the results of adjtimex mean a clock that is not synchronised.
func saysUnsynchronised(state int, err error) bool { return err == nil && state == unix.TIME_ERROR }
