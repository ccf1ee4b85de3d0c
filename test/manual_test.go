package test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/readme"
	"github.com/protocol7/snakes/test/support/release"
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

// hiddenFiles is the directory with the commands that run together with the guide of the same name.
const hiddenFiles = "testdata/guides"

// splitHiddenFile returns the parts of a hidden file that run before and after its guide.
func splitHiddenFile(text string) (before, after string) {
	before, after, found := strings.Cut(text, "<!-- the guide runs here -->")
	if !found {
		return "", text
	}
	return before, after
}

var (
	waitCommand   = regexp.MustCompile(`^(snakes members|redis-cli ping)$`)
	sourceCommand = regexp.MustCompile(`^valkey-server [^;&|<>$]*$`)
	// nodeCommand captures the flags that follow the port, the directory and the seed of a node.
	nodeCommand = regexp.MustCompile(`^snakes(?: demo)?(?: (?:-p|-d|--join) \S+)*( -.*)?$`)
)

// checkHiddenSetup returns an error if the part of a hidden file that runs before a guide does more
// than start servers as the guide says and wait for them.
func checkHiddenSetup(setup, guide string) error {
	blocks, err := readme.Parse(setup)
	if err != nil {
		return err
	}
	for _, b := range blocks {
		if b.File != "" {
			return fmt.Errorf("line %d creates the file %s", b.Line, b.File)
		}
		for _, c := range b.Commands {
			if waitCommand.MatchString(c.Text) || sourceCommand.MatchString(c.Text) {
				continue
			}
			start := nodeCommand.FindStringSubmatch(c.Text)
			if start == nil {
				return fmt.Errorf("line %d neither starts nor waits for a server: %s", c.Line, c.Text)
			}
			if flags := strings.TrimSpace(start[1]); !strings.Contains(guide, flags) {
				return fmt.Errorf("line %d starts a node with %s, which the guide does not name", c.Line, flags)
			}
		}
	}
	return nil
}

// A guide that depends on hidden set-up passes its test, but fails for its readers.
func TestManualExamplesNeedNoHiddenSetup(t *testing.T) {
	t.Parallel()
	files, err := os.ReadDir(hiddenFiles)
	must(t, err)
	for _, file := range files {
		hidden, err := os.ReadFile(filepath.Join(hiddenFiles, file.Name()))
		must(t, err)
		guide, err := os.ReadFile(filepath.Join("../node/docs", file.Name()))
		must(t, err)
		setup, _ := splitHiddenFile(string(hidden))
		if err := checkHiddenSetup(setup, string(guide)); err != nil {
			t.Errorf("%s/%s: %v; move that set-up into the guide", hiddenFiles, file.Name(), err)
		}
	}
}

func TestManualCheckFindsHiddenSetup(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]bool{
		"snakes demo --keys any":                    false,
		"snakes -p 9001 -d b --join 127.0.0.1:9000": false,
		"snakes members":                            false,
		"snakes demo --atomic-db 0":                 true,
		"snakes put leader mine":                    true,
		"snakes secret secret.txt":                  true,
		"export SNAKES_TOKEN_FILE=tokens.txt":       true,
		"SNAKES_ATOMIC_DB=0 snakes":                 true,
	} {
		err := checkHiddenSetup("```console\n$ "+command+"\n```\n", "Run `snakes demo --keys any`.")
		if got := err != nil; got != want {
			t.Errorf("%s: got error %v, want an error: %v", command, err, want)
		}
	}
}
