package cluster

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// sampleDigits is the length of the shortest hash that git prints, so that every abbreviation of a
// commit selects the same sample.
const sampleDigits = 7

// Sample returns a number with which a test selects some of its cases, so that successive commits
// cover all of them. The number comes from the commit hash in CI_SAMPLE, or else from that of HEAD.
func Sample(t testing.TB) int {
	t.Helper()
	commit := strings.TrimSpace(os.Getenv("CI_SAMPLE"))
	if commit == "" {
		head, err := exec.Command("git", "-c", "safe.directory=*", "rev-parse", "HEAD").Output()
		if err != nil {
			SkipMissing(t, "this test needs a git checkout or CI_SAMPLE: %v", err)
		}
		commit = string(head)
	}
	prefix := commit[:min(len(commit), sampleDigits)]
	number, err := strconv.ParseUint(prefix, 16, 32)
	if err != nil {
		t.Fatalf("CI_SAMPLE must be a commit hash or a hexadecimal number, not %q", commit)
	}
	t.Logf("to repeat this sample, set CI_SAMPLE=%s", prefix)
	return int(number)
}
