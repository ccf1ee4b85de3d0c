package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
)

func TestAnAbandonedPinStallsWritersOnlyBriefly(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		_, err := n.Engine.Pin(t.Context(), 9, 1)
		n.must(err)
		began := time.Now()
		for i := range 4 {
			n.must(n.set(strings.Repeat("x", maxPinnedBytes/2), fmt.Sprint(i)))
		}
		if took := time.Since(began); took < maxPinStall || took > maxPinStall+time.Second {
			t.Errorf("the writes took %v, want about %v", took, maxPinStall)
		}
	})
}

// NewAdmission returns a context that holds a limiter of its own.
func NewAdmission(ctx context.Context) *backpressure.Admission {
	limit := backpressure.NewLimiter(1).For(nil)
	limit.TryAcquire(1) // an idle limiter admits any request
	return &backpressure.Admission{Context: ctx, Share: limit, Cost: 1}
}

func TestWriteReleasesItsCapacityWhileItWaitsForABackup(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		_, err := n.Engine.Pin(t.Context(), 9, 1)
		n.must(err)
		n.must(n.set(strings.Repeat("x", maxPinnedBytes/2), "a", "b"))
		plain := NewAdmission(t.Context())
		patient := NewAdmission(t.Context())
		write := func(tx *Tx) error {
			tx.Put("9/c", Value{Exists: true})
			return nil
		}
		done := make(chan error, 2)
		go func() { done <- n.Engine.Do(plain, 9, write) }()
		go func() { done <- n.Engine.do(patient, 9, &Transaction{Run: write, Sender: patientSender{}}) }()
		time.Sleep(maxPinStall / 4) // fake time, in which both writes reach the pinned head
		if len(done) > 0 {
			t.Error("a write did not wait for the backup")
		}
		if without, with := plain.Share.Used(), patient.Share.Used(); without != 0 || with != 0 {
			t.Errorf("the write without a sender holds %d and the one with a sender %d, want 0", without, with)
		}
		n.must(errors.Join(<-done, <-done))
	})
}

type patientSender struct{}

func (patientSender) IsBackedUp() bool { return false }
func (patientSender) Name() string     { return "large" }
