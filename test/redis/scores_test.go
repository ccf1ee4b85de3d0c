//go:build e2e

package redis

import (
	"strconv"
	"strings"
	"testing"
)

// normalizeScore returns the same text for all forms of one float64. Other text is unchanged.
func normalizeScore(text string) string {
	score, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return text
	}
	return strconv.FormatFloat(score, 'g', -1, 64)
}

// isSameScore reports whether two replies are the same score, and differ only in its last significant digits. Valkey
// does not always choose the digits that are closest to the number.
func isSameScore(r request, got, want reply) bool {
	const commonPrefix = 15
	command := strings.ToUpper(r[0])
	mayHaveScores := strings.HasPrefix(command, "Z") || strings.HasPrefix(command, "BZ") || command == "EXEC"
	return mayHaveScores && got.Kind == want.Kind && got.Kind != ':' &&
		min(len(got.Text), len(want.Text)) > commonPrefix && got.Text[:commonPrefix] == want.Text[:commonPrefix] &&
		strings.Contains(got.Text, ".") && normalizeScore(got.Text) == normalizeScore(want.Text)
}

func TestComparisonAcceptsOnlyOtherDigitsOfTheSameScore(t *testing.T) {
	for _, row := range []struct {
		command, got, want string
		isAccepted         bool
	}{
		{"zscore", "3.1369231326922596e+8", "3.1369231326922595e+8", true},
		{"ZUNION", "-2251799813685247.8", "-2251799813685247.7", true},
		{"ZSCORE", "3.1369231326922596e+8", "3.1369231326922590e+8", false},
		{"ZSCORE", "3.1369231326922596e+8", "313692313.26922596", false},
		{"ZSCORE", "9007199254740992", "9007199254740993", false},
		{"ZSCORE", "1.5", "1.50", false},
		{"GET", "3.1369231326922596e+8", "3.1369231326922595e+8", false},
	} {
		difference := findDifference(request{row.command}, reply{Kind: '$', Text: row.got}, reply{Kind: '$', Text: row.want})
		if (difference == "") != row.isAccepted {
			t.Errorf("%+v: got the difference %q", row, difference)
		}
	}
}
