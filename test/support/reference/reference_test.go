package reference

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// recorder records the errors of a test.
type recorder struct {
	testing.TB
	errors string
}

func (r *recorder) Errorf(format string, args ...any) { r.errors += fmt.Sprintf(format, args...) }

func TestCheckReportsStaleAndMalformedPages(t *testing.T) {
	const current = "Intro\n<!-- generated: a -->\nnew\n<!-- end -->\nRest\n"
	for _, row := range []struct{ page, want string }{
		{current, ""},
		{strings.ReplaceAll(current, "\n", "\r\n"), ""},
		{strings.ReplaceAll(current, "new", "old"), updateCommand},
		{"Intro\n", "needs the lines"},
		{"<!-- generated: a -->\nProse\n<!-- generated: b -->\n<!-- end -->\n", "needs the lines"},
		{current + "<!-- generated: b -->\n<!-- end -->\n", "marks 2 parts"},
	} {
		path := filepath.Join(t.TempDir(), "page.md")
		if err := os.WriteFile(path, []byte(row.page), 0o600); err != nil {
			t.Fatal(err)
		}
		r := &recorder{TB: t}
		Check(r, path, map[string]string{"a": "new"})
		if !strings.Contains(r.errors, row.want) || row.want == "" && r.errors != "" {
			t.Errorf("%q: got %q, want %q", row.page, r.errors, row.want)
		}
	}
}

func TestPlainTextBecomesMarkdown(t *testing.T) {
	got := Row(Sentence("the node's a|b, read-only\nwith --db or $SNAKES_DB; see 'snakes get -o json'"))
	want := "| The node's a\\|b, read-only with `--db` or `$SNAKES_DB`; see `snakes get -o json`. |\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
