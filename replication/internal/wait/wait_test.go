package wait

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestUntilCallsCheckLessAndLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var calls []time.Duration
		err := Until(t.Context(), func() (bool, error) {
			calls = append(calls, time.Since(began)/time.Millisecond)
			return len(calls) == 9, nil
		})
		want := []time.Duration{0, 1, 3, 7, 15, 31, 63, 113, 163}
		for i := range want {
			if err != nil || len(calls) != len(want) || calls[i] != want[i] {
				t.Fatalf("got calls after %d ms, %v, want %d", calls, err, want)
			}
		}
	})
}

func TestUntilReturnsTheErrorOfCheckOrContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("broken")
		if err := Until(t.Context(), func() (bool, error) { return false, broken }); !errors.Is(err, broken) {
			t.Errorf("got %v, want the error of check", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := Until(ctx, func() (bool, error) { return false, nil }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the error of the context", err)
		}
	})
}

func TestLockBeforeFailsAtTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m KeyMutex
		unlock, _ := m.TryLock("k")
		deadline := time.Now().Add(time.Second)
		_, err := m.LockBefore(t.Context(), "k", deadline)
		if !errors.Is(err, context.DeadlineExceeded) || !time.Now().Equal(deadline) {
			t.Errorf("got %v at %v, want %v at %v", err, time.Now(), context.DeadlineExceeded, deadline)
		}
		unlock()
		if _, isLocked := m.TryLock("k"); !isLocked {
			t.Error("the key is still locked after its holder has unlocked it")
		}
	})
}
