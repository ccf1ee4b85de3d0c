package test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/release"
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

// earlierRelease matches the name, commit or number of a release before the current one. It does not
// match part of a longer number, such as an IP address.
func earlierRelease(t *testing.T) *regexp.Regexp {
	t.Helper()
	changelog, err := os.ReadFile("../CHANGELOG.md")
	must(t, err)
	current := string(regexp.MustCompile(`(?m)^## (\S+)`).FindSubmatch(changelog)[1])
	var versions []string
	for _, r := range release.All() {
		if r.Version != current {
			versions = append(versions, regexp.QuoteMeta(r.Version))
		}
	}
	number := `(^|[^\d.])(` + strings.Join(versions, "|") + `)($|[^\d.]|\.\D|\.$)`
	return regexp.MustCompile(`(?i)\bpreview \d|\bcommit [0-9a-f]{7}|` + number)
}

func TestMentionsOfEarlierReleasesAreFound(t *testing.T) {
	t.Parallel()
	earlier := earlierRelease(t)
	for text, want := range map[string]bool{
		"omitted before 1.10.0":       true,
		"until all nodes run 1.9.0.":  true,
		"Atomic database (1.9.0)":     true,
		"as in preview 2":             true,
		"10.1.0.0/16 and 1.1.0.0/16":  false,
		"nginx 1.15.8 and Gitea 1.25": false,
	} {
		if got := earlier.MatchString(text); got != want {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}

func TestOnlyThePagesOnUpgradesAreAboutEarlierReleases(t *testing.T) {
	t.Parallel()
	earlier := earlierRelease(t)
	for _, page := range append(userPages(t), "../SECURITY.md", "../CONTRIBUTING.md", "bench/README.md") {
		text, err := os.ReadFile(page)
		must(t, err)
		found := earlier.FindString(string(text))
		if isOnUpgrades := strings.HasSuffix(page, "upgrades.md"); (found != "") != isOnUpgrades {
			t.Errorf("%s: found %q, want earlier releases on the pages on upgrades alone", page, found)
		}
	}
}
