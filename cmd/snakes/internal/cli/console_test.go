package cli

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestOnlyYesConfirms(t *testing.T) {
	for answer, want := range map[string]bool{"y\n": true, "Yes\n": true, " y ": true, "\n": false, "": false, "no\n": false, "yeah\n": false} {
		if got, err := readYes(t.Context(), strings.NewReader(answer)); got != want || err != nil {
			t.Errorf("%q: got %t, error %v; want %t", answer, got, err, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r, w := io.Pipe()
	if _, err := readYes(ctx, r); !errors.Is(err, ErrInterrupted) {
		t.Errorf("interrupted: got %v", err)
	}
	_ = w.Close() // unblocks the read
}
