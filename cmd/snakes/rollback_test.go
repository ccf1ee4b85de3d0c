package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// startHistoryNode returns a node with history on for app/.
func startHistoryNode(t *testing.T) configNode {
	n := startConfigNode(t)
	_, err := n.EnableHistory(t.Context(), "app/", client.HistoryLimits{})
	cluster.Must(t, err)
	return n
}

// markTime returns a time that lies strictly between the writes before and after the call.
func markTime() time.Time {
	time.Sleep(time.Millisecond)
	defer time.Sleep(time.Millisecond)
	return time.Now()
}

func runRollback(t *testing.T, server string, to time.Time, args ...string) (result, rollbackResult) {
	t.Helper()
	args = append([]string{"rollback", "--to", formatExactTime(to), "--server", server, "-o", "json"}, args...)
	got := runHere(t.Context(), strings.NewReader(""), args...)
	var printed rollbackResult
	if err := json.Unmarshal([]byte(got.stdout), &printed); err != nil {
		t.Fatalf("got %+v: %v", got, err)
	}
	return got, printed
}

func TestRollbackRestoresAnEarlierStateAndCanBeRepeatedAndUndone(t *testing.T) {
	n := startHistoryNode(t)
	files := rapid.MapOfN(rapid.StringMatching(`[ab](/[ab])?`), rapid.SampledFrom([]string{"", "1", "2"}), 1, 3)
	round := 0
	rapid.Check(t, func(r *rapid.T) {
		round++
		prefix := fmt.Sprintf("app/%d/", round)
		good, bad := files.Draw(r, "good"), files.Draw(r, "bad")
		syncPrefix(t, n.url, prefix, good)
		to := markTime()
		syncPrefix(t, n.url, prefix, bad)
		expect := func(to time.Time, want map[string]string) rollbackResult {
			got, printed := runRollback(t, n.url, to, prefix, "--yes")
			if values, _ := n.contents(prefix); got.code != 0 || !maps.Equal(values, want) {
				r.Fatalf("got %q after %+v, want %q", values, got, want)
			}
			return printed
		}
		first := expect(to, good)
		if again := expect(to, good); len(again.Steps) > 0 || again.Unchanged != len(good) {
			r.Errorf("got %+v for a repeated rollback", again)
		}
		if !maps.Equal(good, bad) {
			expect(first.Undo, bad)
		}
	})
}

func TestRollbackShowsItsPlanAndLeavesLiveKeysAlone(t *testing.T) {
	n := startHistoryNode(t)
	ctx := t.Context()
	for _, key := range []string{"same", "changed", "deleted", "counter", "expiring", "state.lock"} {
		n.put("app/"+key, "1")
	}
	to := markTime()
	n.put("app/changed", "secret")
	n.put("app/created", "secret")
	const lock = `{"ID":"today"}`
	_, err := n.Batch(ctx, []client.Operation{
		{Method: http.MethodDelete, Key: "app/deleted"},
		{Method: http.MethodPut, Key: "app/expiring", Value: client.Value{Data: []byte("2"), TTL: time.Hour}},
		{Method: http.MethodPut, Key: "app/state.lock", Value: client.Value{Data: []byte(lock), ContentType: "application/json"}},
	})
	cluster.Must(t, err)
	if got := runHere(ctx, nil, "add", "app/counter", "1", "--server", n.url); got.code != 0 {
		t.Fatalf("got %+v", got)
	}
	before, _ := n.contents("app/")

	const steps = "keep app/expiring (it has a TTL)\nkeep app/state.lock (it is a lock)\n" +
		"add app/deleted\nchange app/changed\ndelete app/created\n"
	for flag, code := range map[string]int{"--dry-run": 0, "--dry-run=false": 2} {
		got, _ := runRollback(t, n.url, to, "app/", flag)
		if got.code != code || !strings.HasPrefix(got.stderr, "keep app/counter (") || !strings.Contains(got.stderr, steps) ||
			strings.Contains(got.stdout+got.stderr, "secret") {
			t.Errorf("%s: got %+v, want code %d and the steps without values", flag, got, code)
		}
	}
	if got, _ := runRollback(t, n.url, to, "--key", "app/counter", "--yes"); got.code != 1 {
		t.Errorf("got %+v, want a failure for a key that cannot be rolled back", got)
	}
	n.expect("app/", before)

	if got, printed := runRollback(t, n.url, to, "--key", "app/changed", "--yes"); got.code != 0 || len(printed.Steps) != 1 {
		t.Errorf("got %+v, want one change", got)
	}
	got, _ := runRollback(t, n.url, to, "app/", "--yes")
	if got.code != 0 || !strings.Contains(got.stderr, "1 added, 0 changed, 1 deleted, 2 unchanged, 3 left alone") {
		t.Errorf("got %+v", got)
	}
	n.expect("app/", map[string]string{"same": "1", "changed": "1", "deleted": "1", "counter": "2", "expiring": "2", "state.lock": lock})
}

func TestRollbackKeepsKeysThatAreWrittenMeanwhile(t *testing.T) {
	n := startHistoryNode(t)
	syncPrefix(t, n.url, "app/", map[string]string{"changed": "good", "deleted": "good", "other": "good"})
	to := markTime()
	syncPrefix(t, n.url, "app/", map[string]string{"changed": "bad", "created": "bad", "other": "bad"})
	server := n.proxy(func(_ http.ResponseWriter, r *http.Request, _ string) bool {
		if r.URL.Path == "/-/batch" {
			for _, key := range []string{"changed", "deleted", "created"} {
				n.put("app/"+key, "fixed")
			}
		}
		return false
	})
	if got, printed := runRollback(t, server, to, "app/", "--yes"); got.code != 6 || len(printed.Conflicts) != 3 {
		t.Errorf("got %+v, want three conflicts", got)
	}
	n.expect("app/", map[string]string{"changed": "fixed", "deleted": "fixed", "created": "fixed", "other": "good"})
}

func TestRollbackDeletesNothingAfterAFailedWrite(t *testing.T) {
	n := startHistoryNode(t)
	n.put("app/old", "1")
	to := markTime()
	syncPrefix(t, n.url, "app/", map[string]string{"new": "1"})
	server := n.proxy(func(w http.ResponseWriter, r *http.Request, body string) bool {
		isPut := r.Method == http.MethodPut || strings.Contains(body, `"put"`)
		return isPut && respond(w, 507, `{"type":"urn:snakes:error:disk-full"}`)
	})
	if got, printed := runRollback(t, server, to, "app/", "--yes"); got.code != 1 || !strings.Contains(printed.Error, "repeat it with --to 2") {
		t.Errorf("got %+v, want a failure with the absolute time", got)
	}
	n.expect("app/", map[string]string{"new": "1"})
}

func TestRollbackRestoresLargeAndBinaryValuesWithTheirTypes(t *testing.T) {
	n := startHistoryNode(t)
	values := map[string]client.Value{
		"app/large":      {Data: []byte(strings.Repeat("x", 2<<20)), ContentType: "text/csv"},
		"app/50%25%20of": {Data: []byte("\xff\x00"), ContentType: "image/png"},
	}
	for key, value := range values {
		_, err := n.Put(t.Context(), key, value, client.Default)
		cluster.Must(t, err)
	}
	export := func() result { return runHere(t.Context(), nil, "export", "--server", n.url) }
	want := export()
	to := markTime()
	for key := range values {
		n.put(key, "bad")
	}
	runRollback(t, n.url, to, "--key", "app/50% of", "--yes")
	if got, printed := runRollback(t, n.url, to, "app/", "--yes"); printed.Changed != 1 || export() != want {
		t.Errorf("got other values after %+v", got)
	}
}

func TestRollbackReportsATimeBeforeTheHistory(t *testing.T) {
	n := startHistoryNode(t)
	n.put("app/a", "1")
	got, printed := runRollback(t, n.url, time.Now().Add(-time.Hour), "app/", "--yes")
	if got.code != 1 || printed.Since.IsZero() || !strings.Contains(got.stderr, "keep app/a (") {
		t.Errorf("got %+v, want a failure that names the key", got)
	}
	if got, _ := runRollback(t, n.url, time.Now(), "other/", "--yes"); got.code != 1 || !strings.Contains(got.stderr, "history on") {
		t.Errorf("got %+v, want advice to turn history on", got)
	}
	n.expect("app/", map[string]string{"a": "1"})
}

func TestRollbackRejectsInvalidArguments(t *testing.T) {
	for line, want := range map[string]string{
		"--to 1m":                   "either a PREFIX or --key",
		"a/ --key b --to 1m":        "either a PREFIX or --key",
		"a/":                        "--to must be a time",
		"a/ --to 2026-01-31T14:30":  "--to needs a time zone",
		"a/ --to 2999-01-31T14:30Z": "is in the future",
	} {
		got := runHere(t.Context(), nil, strings.Fields("rollback --server 127.0.0.1:1 "+line)...)
		if got.code != 2 || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: got %+v, want %q", line, got, want)
		}
	}
}
