package backpressure

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAPacedApplicationYields(t *testing.T) {
	app := new(Application)
	if app.NewYield() != nil || (*Application)(nil).NewYield() != nil {
		t.Error("an application yields although it is not paced")
	}
	app.setPaced(true)
	if app.NewYield() == nil {
		t.Error("a paced application does not yield")
	}
}

func TestSlowYieldsAtMostDoubleAComputation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const steps = 1000
		yield := limitYields(func() { time.Sleep(10 * yieldInterval) })
		started := time.Now()
		for range steps {
			time.Sleep(yieldInterval)
			yield()
		}
		if got, want := time.Since(started), 2*steps*yieldInterval; got != want {
			t.Errorf("the computation took %v, want %v", got, want)
		}
	})
}
