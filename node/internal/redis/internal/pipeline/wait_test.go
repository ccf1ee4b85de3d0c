package pipeline

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

// fakeCounter reports a fixed number of copies, and records its calls.
type fakeCounter struct {
	copies int
	err    error
	calls  []string
}

func (f *fakeCounter) writeBackAll(_ context.Context, database int) error {
	f.calls = append(f.calls, fmt.Sprint("write back ", database))
	return nil
}

func (f *fakeCounter) AcknowledgedWrites(context.Context) (*seen.Set, error) {
	f.calls = append(f.calls, "barrier")
	return new(seen.Set), f.err
}

func (f *fakeCounter) AwaitCopies(context.Context, *seen.Set, int) int {
	f.calls = append(f.calls, "count")
	return f.copies
}

func TestAwaitCopiesCoversAllWritesOfTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeCounter{copies: 2}
		p := New(nil, 0)
		p.Configure(&Config{Copies: f, WriteBackAll: f.writeBackAll})
		expect := func(need, want int, wantCalls string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), retryPause+time.Millisecond)
			defer cancel()
			f.calls = nil
			got := p.AwaitCopies(ctx, need)
			if calls := strings.Join(f.calls, ", "); got != want || calls != wantCalls {
				t.Errorf("got %d copies after %q, want %d after %q", got, calls, want, wantCalls)
			}
		}
		expect(3, 0, "")
		p.RecordWrite(3)
		expect(3, 3, "")

		p.RecordWrite(2)
		p.RecordDatabase(9)
		p.EndBatch()
		p.RecordWrite(3) // says nothing about the previous write
		expect(2, 2, "")
		expect(3, 2, "write back 9, barrier, count")
		p.RecordWrite(3)
		expect(3, 2, "count")
		f.copies = 3
		expect(3, 3, "count")
		expect(3, 3, "")

		p.RecordUncertainWrite()
		f.err = replication.ErrNotReady
		expect(3, 1, "barrier, barrier")
		f.err = nil
		expect(3, 3, "barrier, count")
	})
}
