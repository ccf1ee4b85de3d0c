package verdict

import (
	"net/http"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestDifferentTokenFilesAreReported(t *testing.T) {
	for _, row := range []struct {
		name    string
		digests [3]string
		want    string // empty: no problem
	}{
		{"equal", [3]string{"1:x", "1:x", "1:x"}, ""},
		{"no common secret", [3]string{"1:x", "1:x", "2:y"}, ""},
		{"the secret is being rotated", [3]string{"1:x", "1:x 2:y", "2:y"}, ""},
		{"an older release", [3]string{"1:x", "", "1:x"}, ""},
		{"one is outdated", [3]string{"1:x", "1:z", "2:y 1:x"}, "a and c | b"},
	} {
		all := views("a:+++|w", "b:+++|w", "c:+++|w")
		for i, digests := range row.digests {
			all[i].Members.TokenDigests = strings.Fields(digests)
		}
		got := Of(all, now)
		isReported := len(got.Problems) == 1 && got.Problems[0].Code == CodeTokenFilesDiffer
		if isReported != (row.want != "") || !strings.Contains(got.Sentence, row.want) {
			t.Errorf("%s: got %+v, want %q", row.name, got, row.want)
		}
	}
}

func TestNodeThatRejectsTheTokenHasAnotherTokenFile(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c")
	all[2].Err = &client.Error{Status: http.StatusUnauthorized, Code: "unauthorized"}
	if got := Of(all, now); got.Word != Degraded || got.Problems[0].Code != CodeTokenFilesDiffer {
		t.Errorf("got %+v", got)
	}
}

func TestPartitionByTheSecretIsBlamedOnlyOnTheSecret(t *testing.T) {
	all := withTroubles(views("a:++-|w", "b:++-|w", "c:--+|"), "a>c secret", "b>c secret")
	got := Of(all, now)
	if first := got.Problems[0]; first.Code != CodePartition || !strings.Contains(first.Do, "--secret-file") {
		t.Errorf("got %+v first, want advice about the secret", first)
	}
	for _, p := range got.Problems {
		if strings.Contains(p.Do, "TCP") {
			t.Errorf("got %+v", p)
		}
	}
}

func TestApplicationAtItsQuotaIsNamedOnce(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c:+++|w")
	for i := range all {
		quota := client.Quota{Name: "shop", MaxSize: "2GB", MaxBytes: 2e9, Bytes: 21e8 + int64(i)}
		all[i].Members.QuotasReached = []client.Quota{quota}
	}
	const want = "The application shop cannot add data: its keys use 2.1GB, and its limit is max-size=2GB."
	if got := Of(all, now); got.Word != OK || len(got.Problems) != 1 || got.Problems[0].What != want {
		t.Errorf("got %+v, want %q", got, want)
	}
}
