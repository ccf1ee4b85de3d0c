//go:build e2e

package redis

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const differencesFile = "testdata/differences.txt"

// acceptedDifference is one paragraph of differencesFile, which describes the format.
type acceptedDifference struct {
	reason  string
	example []string
	ignore  []*regexp.Regexp
}

var acceptedDifferences = sync.OnceValue(func() (differences []acceptedDifference) {
	text, err := os.ReadFile(differencesFile)
	if err != nil {
		panic(err)
	}
	for paragraph := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		if strings.HasPrefix(paragraph, "#") {
			continue
		}
		var d acceptedDifference
		for line := range strings.SplitSeq(paragraph, "\n") {
			if command, ok := strings.CutPrefix(line, "> "); ok {
				d.example = append(d.example, command)
			} else if pattern, ok := strings.CutPrefix(line, "ignore: "); ok {
				d.ignore = append(d.ignore, regexp.MustCompile(pattern))
			} else {
				d.reason += line + " "
			}
		}
		differences = append(differences, d)
	}
	return differences
})

// isAccepted reports whether two error replies differ only in text that differencesFile ignores.
func isAccepted(got, want reply) bool {
	if got.Kind != '-' || want.Kind != '-' {
		return false
	}
	for _, d := range acceptedDifferences() {
		for _, pattern := range d.ignore {
			got.Text, want.Text = pattern.ReplaceAllString(got.Text, ""), pattern.ReplaceAllString(want.Text, "")
		}
	}
	return got.Text == want.Text
}

// argument matches a word or a quoted string.
var argument = regexp.MustCompile(`"(?:\\.|[^"\\])*"|\S+`)

// checkAcceptedDifferences checks that every entry has a reason and an example whose replies still
// differ, so that the list cannot go stale.
func checkAcceptedDifferences(t *testing.T, snakes, valkey string) {
	for _, d := range acceptedDifferences() {
		if d.reason == "" || len(d.example) == 0 {
			t.Fatalf("%s: an entry needs a reason and an example: %+v", differencesFile, d)
		}
		p := connectPair(t, snakes, valkey, 2, 1)
		var got, want []reply
		for _, line := range d.example {
			var r request
			for _, arg := range argument.FindAllString(line, -1) {
				if unquoted, err := strconv.Unquote(arg); err == nil {
					arg = unquoted
				} else if arg[0] == '"' {
					t.Fatalf("%s: %v", line, err)
				}
				r = append(r, arg)
			}
			got, want = append(got, p.snakes.send([]request{r})...), append(want, p.valkey.send([]request{r})...)
		}
		if slices.EqualFunc(got, want, func(a, b reply) bool { return a.String() == b.String() }) {
			t.Errorf("%s: both servers reply %v, so remove this entry: %s", differencesFile, got, d.reason)
		}
	}
}
