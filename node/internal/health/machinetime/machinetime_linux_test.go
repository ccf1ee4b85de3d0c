package machinetime

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/support/clock"
)

// The uptime must also be unaffected when the clock is set, and must need few system calls.
func TestTheUptimeGoesOnWhileTheMachineSleeps(t *testing.T) {
	begin, up, asked := time.Now(), time.Hour, 0
	now := begin
	uptime := cacheUptime(func() time.Time { return now }, func() time.Duration { asked++; return up })
	pass := func(awake, asleep, set time.Duration) {
		now = clock.Moved(now.Add(awake), asleep+set)
		up += awake + asleep
	}
	for _, row := range []struct {
		what               string
		awake, asleep, set time.Duration
		asks               int // in all
	}{
		{"at first", 0, 0, 0, 1},
		{"a minute later", time.Minute, 0, 0, 1},
		{"after a night", time.Second, 8 * time.Hour, 0, 2},
		{"a second later", time.Second, 0, 0, 2},
		{"the clock was set", time.Second, 0, -2 * time.Hour, 3},
		{"a day later", 24 * time.Hour, 0, 0, 3},
	} {
		pass(row.awake, row.asleep, row.set)
		if got := uptime(); got != up || asked != row.asks {
			t.Errorf("%s: got %v after asking %d times, want %v after %d", row.what, got, asked, up, row.asks)
		}
	}
	if got, want := NewUptime()(), readUptime(); want-got > time.Minute || got > want {
		t.Errorf("the machine is up for %v, and a moment later for %v", got, want)
	}
}

func TestOnlyTheKernelSaysThatTheClockIsUnsynchronised(t *testing.T) {
	for _, row := range []struct {
		name  string
		state int
		err   error
		want  bool
	}{
		{"no program keeps it right", unix.TIME_ERROR, nil, true},
		{"it is synchronised", unix.TIME_OK, nil, false},
		{"a leap second comes", unix.TIME_INS, nil, false},
		{"a sandbox forbids the call", -1, unix.EPERM, false},
	} {
		if got := saysUnsynchronised(row.state, row.err); got != row.want {
			t.Errorf("%s: got %v, want %v", row.name, got, row.want)
		}
	}
	var clock unix.Timex
	if _, err := unix.Adjtimex(&clock); err == nil && clock.Status&unix.STA_UNSYNC != 0 && !IsUnsynchronised() {
		t.Errorf("got a synchronised clock, but the kernel has the status %#x", clock.Status)
	}
}

func BenchmarkUptime(b *testing.B) {
	for name, uptime := range map[string]func() time.Duration{"cached": NewUptime(), "asked": readUptime} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				uptime()
			}
		})
	}
}
