package main

import (
	"testing"
	"time"
)

func TestATinySkewHasNoSign(t *testing.T) {
	for skew, want := range map[time.Duration]string{-40 * time.Microsecond: "0.0ms", -60 * time.Microsecond: "-0.1ms"} {
		if got := formatSkew(skew); got != want {
			t.Errorf("%v: got %s, want %s", skew, got, want)
		}
	}
}
