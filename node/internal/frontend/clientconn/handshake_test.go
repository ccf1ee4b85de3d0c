package clientconn

import (
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestHandshakeWarningsAreLimited(t *testing.T) {
	alert := &net.OpError{Op: "remote error", Err: errors.New("tls: bad certificate")}
	reset := &net.OpError{Op: "read", Err: errors.New("connection reset by peer")}
	for name, row := range map[string]struct {
		err          error
		count, hosts int
		interval     time.Duration
		want         int
	}{
		"one alert":                           {alert, 1, 1, 0, 1},
		"a flood of alerts":                   {alert, 1500, 1500, 100 * time.Millisecond, 3},
		"a few interruptions":                 {io.EOF, maxInterruptions - 1, 1, time.Second, 0},
		"a few resets":                        {reset, maxInterruptions - 1, 1, time.Second, 0},
		"occasional interruptions":            {io.EOF, 100, 1, 10 * time.Second, 0},
		"interruptions from many hosts":       {io.EOF, 5 * maxHosts, 5 * maxHosts, 0, 0},
		"a client that reconnects in a loop":  {io.EOF, maxInterruptions, 1, 2 * time.Second, 1},
		"a client that loops for 150 seconds": {io.EOF, 150, 1, time.Second, 3},
	} {
		var warnings handshakeWarnings
		now := time.Now()
		got := 0
		for i := range row.count {
			if warnings.shouldWarn(strconv.Itoa(i%row.hosts), row.err, now) {
				got++
			}
			now = now.Add(row.interval)
		}
		if got != row.want || len(warnings.interruptions) > maxHosts {
			t.Errorf("%s: got %d warnings and %d hosts, want %d warnings", name, got, len(warnings.interruptions), row.want)
		}
	}
}

func TestHandshakeReasonIsShortAndSuggestsTheCause(t *testing.T) {
	if got := explainHandshake(errors.New(strings.Repeat("x", 10_000))); len(got) > 200 {
		t.Errorf("the reason has %d bytes", len(got))
	}
	for _, err := range []error{io.EOF, &net.OpError{Op: "local error", Err: errors.New("tls: bad record MAC")}} {
		if got := explainHandshake(err); !strings.Contains(got, "CA file") {
			t.Errorf("%v: got %q, want advice about the CA file", err, got)
		}
	}
}
