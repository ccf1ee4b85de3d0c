package webtest

import (
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"
)

// parallelTests counts the running tests that have called Parallel.
var parallelTests atomic.Int64

// Parallel replaces t.Parallel in tests that use Start or CheckLeaks. The goroutines of concurrent
// tests cannot be told apart, so the package's TestMain must check for their leaks.
func Parallel(t *testing.T) {
	t.Parallel()
	parallelTests.Add(1)
	t.Cleanup(func() { parallelTests.Add(-1) })
}

// CheckLeaks fails a sequential test if a goroutine that starts after this call outlives the test.
func CheckLeaks(t testing.TB) {
	if parallelTests.Load() > 0 {
		return
	}
	ignore := goleak.IgnoreCurrent()
	t.Cleanup(func() { goleak.VerifyNone(t, ignore) })
}
