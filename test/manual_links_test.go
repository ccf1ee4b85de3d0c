package test

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

var (
	fencedBlock  = regexp.MustCompile("(?ms)^```.*?^```$")
	codeSpan     = regexp.MustCompile("`[^`\n]*`")
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	linkText     = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
	heading      = regexp.MustCompile(`(?m)^#{1,6} +(.+?) *#*$`)
)

// Every relative link in a Markdown file, including its #anchor, must resolve.
func TestLinksOfPagesLeadSomewhere(t *testing.T) {
	t.Parallel()
	for page, text := range sourceFiles(t) {
		if filepath.Ext(page) != ".md" {
			continue
		}
		for _, link := range linksOf(text) {
			if err := checkLink(page, link); err != nil {
				t.Errorf("%s: (%s): %v", page, link, err)
			}
		}
	}
}

// Messages, help texts, comments, alerts, manifests and the web UI name pages in plain text or by URL.
func TestLinksInPlainTextResolve(t *testing.T) {
	t.Parallel()
	for file, text := range sourceFiles(t) {
		if filepath.Base(file) == "manual_links_test.go" {
			continue // its examples are broken on purpose
		}
		for _, mention := range brokenMentions(file, text) {
			t.Errorf("%s: %s: there is no such page or heading", file, mention)
		}
	}
}

func TestBrokenLinksInPlainTextAreFound(t *testing.T) {
	t.Parallel()
	const site = "https://github.com/protocol7/snakes/blob/main/"
	for text, want := range map[string]int{
		"See node/docs/reference/cli.md#exit-codes.":     0,
		"See node/docs/reference/cli.md#missing.":        1,
		"See node/docs/cli.md.":                          1,
		"See cli.md and missing.md.":                     1,
		`see "Exit codes" in node/docs/reference/cli.md`: 0,
		`see "Missing" in node/docs/reference/cli.md`:    1,
		`"see \"Missing\" in cli.md"`:                    1,
		`<a href="` + site + `README.md">`:               0,
		"runbook_url: " + site + "node/docs/missing.md":  1,
		"https://example.com/missing.md":                 0,
	} {
		if got := brokenMentions("../deploy/prometheus/alerts.yml", text); len(got) != want {
			t.Errorf("%s: got the broken links %q, want %d", text, got, want)
		}
	}
}

// mention matches the path or URL of a page. It captures an optional quoted heading before the path,
// the path, and an optional anchor.
var mention = regexp.MustCompile(`(?:"([^"\\]+)\\?" in )?((?:https?:)?[\w./-]*\w\.md)\b(#[\w-]+)?`)

var repositoryURL = regexp.MustCompile(`^https://github\.com/protocol7/snakes/blob/[^/]+/`)

// brokenMentions returns the pages and headings that the text of a file names, but that do not exist.
// A path may be relative to the file, the repository, node or the manual.
func brokenMentions(file, text string) (broken []string) {
	// Tests and examples also name files that they create, so only their paths into the manual count.
	needsFullPath := filepath.Ext(file) == ".md" || strings.HasSuffix(file, "_test.go") ||
		strings.HasPrefix(filepath.ToSlash(file), "../test/")
	bases := []string{file, "../.", "../node/.", "../node/docs/.", "../node/docs/reference/."}
	for line := range strings.Lines(text) {
		if !strings.Contains(line, ".md") {
			continue
		}
		for _, found := range mention.FindAllStringSubmatch(line, -1) {
			link := repositoryURL.ReplaceAllString(found[2], "")
			if strings.Contains(link, "://") || needsFullPath && !strings.Contains(link, "docs/") {
				continue
			}
			if found[1] != "" {
				link += "#" + anchorOf(found[1])
			} else {
				link += found[3]
			}
			if !slices.ContainsFunc(bases, func(base string) bool { return checkLink(base, link) == nil }) {
				broken = append(broken, found[0])
			}
		}
	}
	return broken
}

// sourceFiles returns the contents of the project's files by path, without test data. It does not
// use git, so that it also works in a source archive.
func sourceFiles(t *testing.T) map[string]string {
	t.Helper()
	roots, err := filepath.Glob("../*.md")
	must(t, err)
	for dir := range strings.FieldsSeq(".ci .github cmd deploy disk membership node replication test") {
		roots = append(roots, filepath.Join("..", dir))
	}
	files := make(map[string]string)
	for _, root := range roots {
		must(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.Name() == "testdata":
				return fs.SkipDir
			case !entry.Type().IsRegular():
				return nil
			}
			data, err := os.ReadFile(path)
			if utf8.Valid(data) {
				files[path] = string(data)
			}
			return err
		}))
	}
	return files
}

// Since release 1.1.0, `snakes status` ends with the path of the troubleshooting page. Binaries in
// the field cannot follow a move, so the page must keep its path and explain each bad verdict.
func TestThePageThatReleasesLinkToExplainsTheirVerdicts(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../node/docs/emergencies.md")
	must(t, err)
	for _, verdict := range []string{"DEGRADED", "SPLIT", "NO WRITES"} {
		if !strings.Contains(string(text), "`"+verdict+"`") {
			t.Errorf("emergencies.md does not explain the verdict %s", verdict)
		}
	}
}

// linksOf returns the targets of all links in a markdown text, except those to other sites.
func linksOf(markdown string) []string {
	markdown = codeSpan.ReplaceAllString(fencedBlock.ReplaceAllString(markdown, ""), "")
	var targets []string
	for _, found := range markdownLink.FindAllStringSubmatch(markdown, -1) {
		if u, err := url.Parse(found[1]); err != nil || !u.IsAbs() {
			targets = append(targets, found[1])
		}
	}
	return targets
}

// checkLink returns an error if the target of a link on page does not exist.
func checkLink(page, link string) error {
	path, anchor, _ := strings.Cut(link, "#")
	target := page
	if path != "" {
		target = filepath.Join(filepath.Dir(page), path)
	}
	if _, err := os.Stat(target); errors.Is(err, fs.ErrNotExist) {
		return errors.New("there is no such file")
	} else if err != nil {
		return err
	}
	if anchor == "" {
		return nil
	}
	text, err := os.ReadFile(target)
	if err != nil {
		return err
	}
	if !anchorsOf(string(text))[anchor] {
		return errors.New("there is no such heading")
	}
	return nil
}

// anchorsOf returns the anchors of all headings in a markdown text, as GitHub creates them: lower
// case, no punctuation, a hyphen for each space, and a number if there was the same one before.
func anchorsOf(markdown string) map[string]bool {
	all := make(map[string]bool)
	for _, found := range heading.FindAllStringSubmatch(fencedBlock.ReplaceAllString(markdown, ""), -1) {
		anchor := anchorOf(found[1])
		unique := anchor
		for n := 1; all[unique]; n++ {
			unique = fmt.Sprintf("%s-%d", anchor, n)
		}
		all[unique] = true
	}
	return all
}

func anchorOf(title string) string {
	return strings.Map(func(c rune) rune {
		switch {
		case c == ' ':
			return '-'
		case c == '-' || c == '_' || unicode.IsLetter(c) || unicode.IsDigit(c):
			return c
		}
		return -1
	}, strings.ToLower(linkText.ReplaceAllString(title, "$1")))
}

func TestAnchorsAreThoseOfGitHub(t *testing.T) {
	t.Parallel()
	got := anchorsOf("# `snakes status`\n## What's new, and why?\n```sh\n# a comment\n```\n## See [this](page.md)\n### See this\n## a - b_c 2.0")
	want := []string{"snakes-status", "whats-new-and-why", "see-this", "see-this-1", "a---b_c-20"}
	for _, anchor := range want {
		if !got[anchor] {
			t.Errorf("got %v, want %q among them", got, anchor)
		}
	}
	if len(got) != len(want) {
		t.Errorf("got %v, want %q alone", got, want)
	}
}
