package test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	pageLink    = regexp.MustCompile(`\]\(([^):#]*)(?:#([^)]*))?\)`)
	notInAnchor = regexp.MustCompile(`[^a-z0-9 _-]`)
)

// headingsOf returns the anchors of the headings of a page, as GitHub makes them.
func headingsOf(t *testing.T, page string) (anchors []string) {
	text, err := os.ReadFile(page)
	must(t, err)
	isCode := false
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "```") {
			isCode = !isCode
		}
		if heading := strings.TrimLeft(line, "#"); !isCode && heading != line {
			anchor := notInAnchor.ReplaceAllString(strings.ToLower(strings.TrimSpace(heading)), "")
			anchors = append(anchors, strings.ReplaceAll(anchor, " ", "-"))
		}
	}
	return anchors
}

func TestLinksLeadToPagesAndHeadings(t *testing.T) {
	t.Parallel()
	for _, page := range append(userPages(t), "../SECURITY.md", "../CONTRIBUTING.md", "../CHANGELOG.md") {
		text, err := os.ReadFile(page)
		must(t, err)
		for _, link := range pageLink.FindAllStringSubmatch(string(text), -1) {
			target := page
			if link[1] != "" {
				target = filepath.Join(filepath.Dir(page), link[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %s leads nowhere: %v", page, link[0], err)
				continue
			}
			if link[2] != "" && !slices.Contains(headingsOf(t, target), link[2]) {
				t.Errorf("%s: %s leads to no heading", page, link[0])
			}
		}
	}
}
