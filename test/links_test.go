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
)

var (
	fencedBlock  = regexp.MustCompile("(?ms)^```.*?^```$")
	codeSpan     = regexp.MustCompile("`[^`\n]*`")
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	linkText     = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
	heading      = regexp.MustCompile(`(?m)^#{1,6} +(.+?) *#*$`)
)

// Every relative link in the manual, including its #anchor, must resolve.
func TestLinksOfPagesLeadSomewhere(t *testing.T) {
	t.Parallel()
	designs, err := filepath.Glob("../*/*.md")
	must(t, err)
	others := []string{"../SECURITY.md", "../CHANGELOG.md", "../CONTRIBUTING.md"}
	for _, page := range slices.Concat(userPages(t), others, designs) {
		text, err := os.ReadFile(page)
		must(t, err)
		for _, link := range linksOf(string(text)) {
			if err := checkLink(page, link); err != nil {
				t.Errorf("%s: (%s): %v", page, link, err)
			}
		}
	}
}

// Since release 1.1.0, `snakes status` ends with the path of the troubleshooting page. Binaries in
// the field cannot follow a move, so the page must keep its path and explain each bad verdict. No
// release prints any other link, because the OpenAPI document strips those of the API reference.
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
		text := strings.ToLower(linkText.ReplaceAllString(found[1], "$1"))
		anchor := strings.Map(func(c rune) rune {
			switch {
			case c == ' ':
				return '-'
			case c == '-' || c == '_' || unicode.IsLetter(c) || unicode.IsDigit(c):
				return c
			}
			return -1
		}, text)
		unique := anchor
		for n := 1; all[unique]; n++ {
			unique = fmt.Sprintf("%s-%d", anchor, n)
		}
		all[unique] = true
	}
	return all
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
