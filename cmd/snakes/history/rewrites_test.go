package history

import (
	"slices"
	"testing"

	"github.com/protocol7/snakes/replication/version"
)

// After a crash, each of several concurrent reads may rewrite the current value with a new version.
func TestRewritesOfAValueAreNotAmbiguousVersions(t *testing.T) {
	plain := func(wall int64) version.Version { return at(wall).AsRoot(version.Timestamp{}) }
	root := plain(1e9)
	rewrite := func(wall int64) version.Version { return at(wall).AsBallot().DerivedFrom(root) }
	early := at(1e9).Over(version.Version{}, true)
	rewriteEarly := func(wall int64) version.Version { return at(wall).AsBallot().Over(early, false) }

	for _, c := range []struct {
		name        string
		versions    []version.Version
		isAmbiguous bool
	}{
		{name: "two rewrites", versions: []version.Version{root, rewrite(2e9), rewrite(3e9)}},
		{name: "two rewrites of an early write", versions: []version.Version{early, rewriteEarly(2e9), rewriteEarly(3e9)}},
		{name: "three plain writes", versions: []version.Version{root, plain(2e9), plain(3e9)}, isAmbiguous: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			past := []Operation{op(Put, 1, 0, 0, 1, Unknown)}
			for i, v := range c.versions {
				read := op(Get, 1, 0, 2*i+2, 2*i+3, Done)
				read.Version = v
				past = append(past, read)
			}
			var got, want []Anomaly
			for _, violation := range Check(past) {
				got = append(got, violation.Anomaly)
			}
			if c.isAmbiguous {
				want = []Anomaly{AmbiguousVersion}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got the anomalies %q, want %q", got, want)
			}
		})
	}
}

func TestRewriteThatRestoresAnOverwrittenValueIsAViolation(t *testing.T) {
	past := []Operation{op(Put, 1, 0, 0, 1, Done), op(Put, 2, 0, 2, 3, Done), op(Get, 1, 0, 4, 5, Done)}
	past[0].Version = at(1e9).AsRoot(version.Timestamp{})
	past[1].Version = at(2e9).AsRoot(past[0].Version.Timestamp)
	past[2].Version = at(3e9).AsBallot().DerivedFrom(past[0].Version)
	if found := OrderOf(past, "d", 0).Violations(); len(found) != 1 {
		t.Errorf("got the violations %v, want one", found)
	}
}
