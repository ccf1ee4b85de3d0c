package release

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

func TestEachReleaseHasAFullHash(t *testing.T) {
	hash := regexp.MustCompile(`^[0-9a-f]{40}$`)
	for _, r := range All() {
		if !hash.MatchString(r.Commit) {
			t.Errorf("release %q: got commit %q, want a full hash", r.Version, r.Commit)
		}
	}
}

// The first heading of the changelog may be the version in development. All others are releases,
// which the compatibility checks would skip if they were not listed.
func TestTheListHasTheReleasesOfTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	headings := regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+)`).FindAllStringSubmatch(string(changelog), -1)
	if len(headings) < 2 {
		t.Fatalf("got the headings %q, want at least two versions", headings)
	}
	for _, heading := range headings[1:] {
		if !slices.ContainsFunc(All(), func(r Release) bool { return r.Version == heading[1] }) {
			t.Errorf("releases.txt lacks release %s", heading[1])
		}
	}
}
