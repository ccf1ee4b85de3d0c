package collection

import (
	"math"
	"strconv"
	"testing"

	"pgregory.net/rapid"
)

func TestEverySubnormalScoreIsParsedBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := math.Float64frombits(rapid.Uint64Range(1, 1<<52-1).Draw(t, "bits"))
		if rapid.Bool().Draw(t, "negative") {
			want = -want
		}
		text := AppendScore(nil, want)
		if got, ok := ParseScore(text); !ok || got != want {
			t.Fatalf("%s: got %v, %t", text, got, ok)
		}
	})
}

func TestTinyScoresAreRoundedLikeOthers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`[-+]?[0-9]{0,2}(\.[0-9]{0,18})?e-3[0-2][0-9]`).Draw(t, "text")
		want, err := strconv.ParseFloat(text, 64)
		if got, ok := ParseScore([]byte(text)); ok && (err != nil || got != want) {
			t.Fatalf("%s: got %v, want %v, %v", text, got, want, err)
		}
	})
	if _, ok := ParseScore([]byte("2e-324")); ok {
		t.Error("a score that underflows was accepted")
	}
}
