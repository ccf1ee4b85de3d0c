package errkind

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/protocol7/snakes/replication"
)

func TestOnlyWritesWithoutEffectAreRetryable(t *testing.T) {
	for _, row := range []struct {
		err                                 error
		mayHaveTakenEffect, isReadRetryable bool
	}{
		{ErrOverloaded, false, true},
		{fmt.Errorf("put: %w", replication.ErrClosed), false, true},
		{replication.ErrClusterTimeUnknown, false, true},
		{&replication.QuorumError{Written: replication.WrittenNo}, false, true},
		{&replication.QuorumError{Op: "list"}, false, true},
		{&replication.QuorumError{Written: replication.WrittenUnknown}, true, true},
		{&replication.QuorumError{Written: replication.WrittenUnknown, Err: replication.ErrClosed}, true, true},
		{context.DeadlineExceeded, true, true},
		{errors.New("unexpected"), true, false},
	} {
		if got := MayHaveTakenEffect(row.err); got != row.mayHaveTakenEffect {
			t.Errorf("%v: MayHaveTakenEffect is %v", row.err, got)
		}
		if read, write := IsRetryable(row.err, false), IsRetryable(row.err, true); read != row.isReadRetryable || write == row.mayHaveTakenEffect {
			t.Errorf("%v: retryable as a read: %v, as a write: %v", row.err, read, write)
		}
	}
}
