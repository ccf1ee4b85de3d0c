package test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// userPages returns the paths of README.md and of all other pages for users.
func userPages(t *testing.T) []string {
	t.Helper()
	found, err := filepath.Glob("../node/docs/*.md")
	must(t, err)
	if len(found) == 0 {
		t.Fatal("there are no pages in node/docs")
	}
	return append([]string{"../README.md"}, found...)
}

// earlier matches texts about an earlier release, by its name or its commit.
var earlier = regexp.MustCompile(`(?i)\bpreview \d|\bcommit [0-9a-f]{7}`)

func TestOnlyThePageOnUpgradesIsAboutEarlierReleases(t *testing.T) {
	t.Parallel()
	for _, page := range append(userPages(t), "../SECURITY.md", "../CONTRIBUTING.md") {
		text, err := os.ReadFile(page)
		must(t, err)
		found := earlier.FindString(string(text))
		if isIt := filepath.Base(page) == "upgrades.md"; (found != "") != isIt {
			t.Errorf("%s: found %q, want it on upgrades.md alone", page, found)
		}
	}
}
