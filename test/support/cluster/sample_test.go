package cluster

import "testing"

func TestAbbreviationsOfACommitSelectTheSameSample(t *testing.T) {
	for commit, want := range map[string]int{"5": 5, "1f29be4": 0x1f29be4, " 1F29BE41c0ffee\n": 0x1f29be4} {
		t.Setenv("CI_SAMPLE", commit)
		if got := Sample(t); got != want {
			t.Errorf("%q: got %x, want %x", commit, got, want)
		}
	}
}
