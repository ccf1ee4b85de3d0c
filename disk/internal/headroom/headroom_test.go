package headroom

import (
	"testing"

	"pgregory.net/rapid"

	_ "github.com/protocol7/snakes/test/support/seed"
)

const segment = 1 << 20

// healthy has space for 1,000 files and ten segments beyond the headroom.
func healthy() State {
	return State{
		Free:         Amount{Bytes: (Segments + 10) * segment, Files: Files + 1000},
		Journal:      Journal{Bytes: segment, SegmentBytes: segment, Allocated: 1, HasCheckpoint: true},
		Values:       100_000,
		BallastBytes: 1000,
		HasBallast:   true,
	}
}

func TestSpaceForValues(t *testing.T) {
	for _, test := range []struct {
		name, want string
		change     func(*State)
	}{
		{"idle", "ample", func(*State) {}},
		{"removals", "ample", func(s *State) { s.Backlog = Backlog{Records: 1e6, Removals: 1e6} }},
		{"their tombstones", "no bytes", func(s *State) { s.RelogBytes = 11 * segment }},
		{"overwrites", "ample", func(s *State) { s.Backlog = Backlog{Records: 1001, Overwrites: 1001} }},
		{"their blocks", "no bytes", func(s *State) { s.Backlog = Backlog{Records: 3000, Overwrites: 3000} }},
		{"new files that fit", "scarce", func(s *State) { s.Backlog.Records = 1000 }},
		{"one more", "no files", func(s *State) { s.Backlog.Records = 1001 }},
		{"a batch", "no files", func(s *State) { s.Incoming.Files = 1001 }},
		{"a large value", "no bytes", func(s *State) { s.Incoming.Bytes = 11 * segment }},
		{"directories of a new store", "no files", func(s *State) { s.Values, s.Incoming.Files = 0, 800 }},
		{"unsynced files", "no bytes", func(s *State) { s.UnsyncedBytes = 11 * segment }},
		{"journal writes that fit", "ample", func(s *State) { s.UnsyncedJournal = 10 * segment }},
		{"more of them", "no bytes", func(s *State) { s.UnsyncedJournal = 11 * segment }},
		{"margin of bytes", "no bytes", func(s *State) { s.IsFull, s.Free.Bytes = true, Segments*segment }},
		{"margin of files", "no files", func(s *State) { s.IsFull, s.Free.Files = true, Files }},
		{"unknown space", "ample", func(s *State) { s.Free, s.Backlog.Records = Amount{Unlimited, Unlimited}, 1e9 }},
	} {
		s := healthy()
		test.change(&s)
		got := "ample"
		switch d := Decide(s); {
		case d.LacksBytes:
			got = "no bytes"
		case d.LacksFiles:
			got = "no files"
		case d.IsScarce():
			got = "scarce"
		}
		if got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}

func TestSpaceOnAFullDisk(t *testing.T) {
	type result struct {
		renewals, growth                int64
		canCheckpoint, shouldCheckpoint bool
	}
	for _, test := range []struct {
		name   string
		want   result
		change func(*State)
	}{
		{"one free segment", result{segment * 3 / 4, segment / 2, true, false}, func(*State) {}},
		{"no ballast", result{0, 0, true, false}, func(s *State) { s.HasBallast = false }},
		{"no next segment", result{0, 0, true, false}, func(s *State) { s.Journal.Allocated = 0 }},
		{"no inodes", result{0, 0, true, false}, func(s *State) { s.Free.Files = Files/2 - 1 }},
		{"unknown space", result{0, 0, true, false}, func(s *State) { s.Free.Bytes = Unlimited }},
		{"used segment", result{0, segment / 2, true, false}, func(s *State) { s.Journal.UsedBytes = segment }},
		{"many tombstones", result{0, 0, false, false}, func(s *State) { s.RelogBytes = 2 * segment }},
		{"long journal", result{0, 0, true, true}, func(s *State) { s.Free.Bytes, s.Journal.Bytes = 0, 3*segment }},
		{"first checkpoint", result{segment * 3 / 4, 0, true, true}, func(s *State) {
			s.HasRenewed, s.Journal.HasCheckpoint = true, false
		}},
	} {
		s := healthy()
		s.IsFull, s.Free.Bytes = true, segment
		test.change(&s)
		d := Decide(s)
		if got := (result{d.ForRenewals, d.ForGrowth, d.CanCheckpoint, d.ShouldCheckpoint}); got != test.want {
			t.Errorf("%s: got %+v, want %+v", test.name, got, test.want)
		}
	}
}

func TestDecideKeepsItsInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		upTo := func(limit int64) int64 { return rapid.Int64Range(0, limit).Draw(t, "number") }
		newFiles, overwrites := upTo(500), upTo(500)
		s := State{
			Free:       Amount{upTo(20) * segment / 2, upTo(100) * 20},
			Incoming:   Amount{upTo(segment), upTo(500)},
			Backlog:    Backlog{Records: newFiles + overwrites, Overwrites: overwrites, ValueBytes: upTo(segment)},
			Journal:    Journal{upTo(9) * segment, segment, upTo(segment), upTo(3), upTo(1) == 0},
			Values:     upTo(5000),
			RelogBytes: upTo(segment), SnapshotBytes: upTo(segment), UnsyncedBytes: upTo(segment),
			HasBallast: upTo(3) < 3, IsFull: upTo(1) == 0, HasRenewed: upTo(1) == 0, UnsyncedJournal: upTo(segment),
		}
		d := Decide(s)
		if !d.IsShort() && s.Free.Files-newFiles-s.Incoming.Files < Files {
			t.Errorf("values may take reserved inodes: %+v", d)
		}
		if d.SpareFiles > 0 && s.Free.Files-newFiles-d.SpareFiles < Files/2 {
			t.Errorf("write-backs may take more than half of the reserved inodes: %+v", d)
		}
		if d.IsShort() && !d.IsScarce() {
			t.Errorf("the flusher need not hurry during a shortage: %+v", d)
		}

		s.Backlog.Removals = upTo(1e6)
		s.Backlog.Records += s.Backlog.Removals
		if got := Decide(s); got != d {
			t.Errorf("with removals: got %+v, want %+v", got, d)
		}

		s.Free = Amount{s.Free.Bytes + upTo(segment), s.Free.Files + upTo(500)}
		more := Decide(s)
		if more.IsShort() && !d.IsShort() || d.CanCheckpoint && !more.CanCheckpoint || more.Pressure > d.Pressure ||
			more.ForRenewals < d.ForRenewals || more.ForGrowth < d.ForGrowth || more.SpareFiles < d.SpareFiles {
			t.Errorf("more space allows less: got %+v after %+v", more, d)
		}
	})
}
