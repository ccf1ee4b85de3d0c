package main

import (
	"testing"
	"time"
)

func TestFailuresAreDescribedByTheEventBeforeThem(t *testing.T) {
	at := func(milliseconds int64) time.Time { return time.UnixMilli(milliseconds) }
	events := []sessionEvent{{"the stop of n0", at(1000)}, {"the start of n0", at(3000)}}
	failures := []time.Time{at(2500), at(2900), at(3300), at(9000)}
	want := "3 from 1.5 to 2.3 s after the stop of n0; 1 from 6.0 to 6.0 s after the start of n0"
	if got := describeFailures(failures, events); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTheSessionLoadRecordsItsOwnDelay(t *testing.T) {
	var l sessionLoad
	l.dispatch(time.Now().Add(-time.Minute))
	l.dispatch(time.Now())
	if got := l.cut().delay; got < time.Minute {
		t.Errorf("got a delay of %v, want the longest one", got)
	}
}
