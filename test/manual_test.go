package test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// userPages returns the paths of README.md and of all other pages for users.
func userPages(t *testing.T) []string {
	t.Helper()
	pages := []string{"../README.md"}
	for _, dir := range []string{"../node/docs", "../node/docs/reference"} {
		found, err := filepath.Glob(dir + "/*.md")
		must(t, err)
		if len(found) == 0 {
			t.Fatalf("there are no pages in %s", dir)
		}
		pages = append(pages, found...)
	}
	return pages
}

func TestTheIndexLinksToEveryPage(t *testing.T) {
	t.Parallel()
	index, err := os.ReadFile("../node/docs/README.md")
	must(t, err)
	for _, page := range userPages(t) {
		link := "(" + strings.TrimPrefix(filepath.ToSlash(page), "../node/docs/") + ")"
		if filepath.Base(page) != "README.md" && !strings.Contains(string(index), link) {
			t.Errorf("the index has no link %s", link)
		}
	}
}

// earlier matches texts about an earlier release, by its name, number or commit.
var earlier = regexp.MustCompile(`(?i)\bpreview \d|\bcommit [0-9a-f]{7}|\breleases?\s1\.\d+\.\d`)

func TestOnlyThePageOnUpgradesIsAboutEarlierReleases(t *testing.T) {
	t.Parallel()
	for _, page := range append(userPages(t), "../SECURITY.md", "../CONTRIBUTING.md") {
		text, err := os.ReadFile(page)
		must(t, err)
		found := earlier.FindString(string(text))
		if isIt := filepath.Base(page) == "earlier-upgrades.md"; (found != "") != isIt {
			t.Errorf("%s: found %q, want it on earlier-upgrades.md alone", page, found)
		}
	}
}
