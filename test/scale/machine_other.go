//go:build !linux

package scale

import (
	"errors"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

var errLinux = errors.New("this needs Linux")

// sumCPUTime returns 0, because the time is not known on this system.
func sumCPUTime(testing.TB, *watch) time.Duration { return 0 }

func measureIdle(t testing.TB, _ *watch, _ time.Duration) idle {
	t.Fatal(errLinux)
	return idle{}
}

func takeProcessors(t testing.TB) (stop func()) {
	t.Fatal(errLinux)
	return nil
}

func becomeSpinner() error { return errLinux }

func runInOwnNetwork(t *testing.T, _ plan, _ string) round {
	t.Fatal(errLinux)
	return round{}
}

func requireNetwork(t *testing.T) { cluster.SkipMissing(t, "%v", errLinux) }
func raiseLoopback(t *testing.T)  { t.Fatal(errLinux) }
