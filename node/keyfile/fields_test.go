package keyfile

import (
	"testing"
	"time"
)

func TestAnExpiryTimeNeedsAZoneButNotItsStrictForm(t *testing.T) {
	want := time.Date(2030, 1, 2, 3, 4, 5, 678e6, time.UTC)
	for text, isValid := range map[string]bool{
		"2030-01-02T03:04:05.678Z":      true,
		"2030-01-02 04:04:05.678+01:00": true,
		"2030-01-02T04:04:05.678+0100":  true,
		"2030-01-02 03:04:05.678":       false,
	} {
		if got, err := parseTime(text); (err == nil) != isValid || isValid && !got.Equal(want) {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
}
