package client

import (
	"testing"
	"time"
)

func TestParseTime(t *testing.T) {
	want := time.Date(2026, 1, 31, 0, 0, 0, 0, time.UTC)
	for _, text := range []string{
		"2026-01-31", "2026-01-31T00:00:00Z", "2026-01-31 00:00 UTC", "2026-01-31 01:00:00.000 +0100",
		"2026-01-30t19:00-05:00", "20260131T000000Z", "2d", "48h ago",
	} {
		if got, err := ParseTime(text, want.AddDate(0, 0, 2)); err != nil || !got.Equal(want) {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"2026-01-31 14:30", "20260131", "01/02/2026", "-2h", "yesterday"} {
		if got, err := ParseTime(text, want); err == nil {
			t.Errorf("%q was accepted as %v", text, got)
		}
	}
}
