package reference

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite the generated parts of the pages in node/docs/reference")

const (
	updateCommand = "go test ./cmd/snakes ./node/internal/health/metrics ./node/verdict -run ReferencePage -update"
	startMarker   = "<!-- generated: "
	endMarker     = "<!-- end -->"
)

// Check fails the test unless the page at path contains exactly these parts, which are indexed by
// name. With -update, it rewrites the page instead.
func Check(t testing.TB, path string, parts map[string]string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	got := strings.ReplaceAll(string(data), "\r\n", "\n")
	want, err := fill(got, parts)
	switch {
	case err != nil:
		t.Errorf("%s: %v", path, err)
	case got == want:
	case *update:
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("%s is stale. To regenerate it, run:\n\t%s\n(-page +program)\n%s",
			path, updateCommand, cmp.Diff(got, want))
	}
}

// fill returns page with its generated parts replaced.
func fill(page string, parts map[string]string) (string, error) {
	for name, text := range parts {
		start := startMarker + name + " -->\n"
		before, rest, _ := strings.Cut(page, start)
		old, after, found := strings.Cut(rest, endMarker)
		if !found || strings.Contains(old, startMarker) {
			return "", fmt.Errorf("the page needs the lines %q and %q", strings.TrimSpace(start), endMarker)
		}
		page = before + start + strings.TrimSpace(text) + "\n" + endMarker + after
	}
	if marked := strings.Count(page, startMarker); marked != len(parts) {
		return "", fmt.Errorf("the page marks %d parts as generated, but the test generates %d", marked, len(parts))
	}
	return page, nil
}
