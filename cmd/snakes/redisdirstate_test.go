package main

import (
	"testing"
	"time"
)

func TestRedisDirDecision(t *testing.T) {
	type state = redisDirState
	files := []string{"aaaa", "bbbb"}
	same := state{digests: append(files, "deleted")}.newReceipt("dump.rdb", time.Unix(1, 0))
	later := state{digests: append(files, "deleted")}.newReceipt("dump.rdb", time.Unix(2, 0))
	other := state{digests: []string{"aaaa", "cccc"}}.newReceipt("dump.rdb", time.Unix(1, 0))
	codeFor := func(marker string) string { return state{digests: files, marker: marker}.reimportCode() }
	for name, row := range map[string]struct {
		state state
		want  redisDirAction
		warns bool
	}{
		"first start":                    {state: state{isNew: true}, want: importFiles},
		"restart":                        {state: state{receipt: same, marker: same}},
		"crash before the marker":        {state: state{receipt: same, marker: other}},
		"return to Redis":                {state: state{receipt: other, marker: other}, want: refuseStart},
		"return without the marker":      {state: state{receipt: other}, want: refuseStart},
		"return of a member":             {state: state{marker: other, isMember: true}, want: refuseStart},
		"return with a new directory":    {state: state{marker: other, isNew: true}, want: refuseStart},
		"lost data directory":            {state: state{marker: same, isNew: true}, want: refuseStart},
		"restored data directory":        {state: state{marker: same}},
		"corrected path":                 {state: state{}, want: refuseStart},
		"joining node":                   {state: state{marker: same, isNew: true, isMember: true}},
		"joining node with its own copy": {state: state{isNew: true, isMember: true}, warns: true},
		"confirmed":                      {state: state{marker: other, isNew: true, code: codeFor(other)}, want: importFiles},
		"confirmed with old data":        {state: state{receipt: other, marker: other, code: codeFor(other)}, want: refuseStart},
		"used code":                      {state: state{marker: later, isNew: true, code: codeFor(same)}, want: refuseStart},
		"empty marker":                   {state: state{hasMarker: true}},
		"empty marker, new directory":    {state: state{hasMarker: true, isNew: true}, warns: true},
	} {
		s := row.state
		s.digests = files
		s.hasMarker = s.hasMarker || s.marker != ""
		if got, problem := s.decide(); got != row.want || (problem != "") != (row.warns || got == refuseStart) {
			t.Errorf("%s: got %d and %q, want %d", name, got, problem, row.want)
		}
	}
}
