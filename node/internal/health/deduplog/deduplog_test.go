package deduplog

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/health/events"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
)

// quieted returns a node's logger whose time only the test moves.
func quieted(level hclog.Level) (*webtest.Lines, hclog.Logger, *time.Time) {
	out, log := webtest.Log(level)
	now := time.Unix(0, 0)
	q := New(log, events.New()).(*dedupLogger)
	q.history.now = func() time.Time { return now }
	return out, q, &now
}

func TestAFailureThatRepeatsItselfIsLoggedOnceAndThenCounted(t *testing.T) {
	out, log, now := quieted(hclog.Info)
	side := log.Named("http")
	fail := func() {
		side.Warn("request", "method", "PUT", "status", 503, "request_id", now.String(), "error", fmt.Errorf("read from 127.0.0.1:%d: reset", now.UnixNano()))
	}
	for from, sent := range map[string]string{"[fe80::1]": "abc", "[2001:db8::1]": "xyz", "[2001:db8::ab]": `"`} {
		side.Error("discarding packet", "line", fmt.Sprintf("discarding packet with label %q: from=%s:5555", sent, from))
	}
	if got := out.Take(t); len(got) != 1 {
		t.Errorf("what strangers make up: got %v, want one line", got)
	}
	for range 5 {
		fail()
	}
	if got := out.Take(t); len(got) != 1 || got[0]["repeated"] != nil {
		t.Errorf("five at once: got %v, want one line without a count", got)
	}
	for _, other := range []func(){
		func() { side.Warn("request", "method", "GET", "status", 503) },
		func() { side.Warn("request", "method", "PUT", "status", 507) },
		func() { side.Error("request", "method", "PUT", "status", 503) },
		func() { log.Named("disk").Warn("request", "method", "PUT", "status", 503) },
		func() { side.With("a", 1).Warn("other", "method", "PUT", "status", 503) },
		func() { side.Log(hclog.Warn, "pull", "node", "a") },
		func() { side.Log(hclog.Warn, "pull", "node", "b") },
		func() { side.Log(hclog.Warn, "pull", "node", "b", "error", errors.New("refused")) },
	} {
		other()
		if got := out.Take(t); len(got) != 1 {
			t.Errorf("another failure: got %v, want a line", got)
		}
	}
	*now = now.Add(repeatInterval - 1)
	fail()
	if got := out.Take(t); len(got) != 0 {
		t.Errorf("a little later: got %v, want no line", got)
	}
	*now = now.Add(1)
	fail()
	if got := out.Take(t); len(got) != 1 || got[0]["repeated"] != 5.0 {
		t.Errorf("when it goes on: got %v, want one line that tells of 5", got)
	}
	*now = now.Add(repeatInterval)
	fail()
	if got := out.Take(t); len(got) != 1 || got[0]["repeated"] != nil {
		t.Errorf("when it comes back: got %v, want one line without a count", got)
	}
	for range 3 {
		side.Info("member changed state")
	}
	if got := out.Take(t); len(got) != 3 {
		t.Errorf("what is no failure: got %v, want all three", got)
	}
}

func TestAtDebugEverythingIsLogged(t *testing.T) {
	out, log, _ := quieted(hclog.Debug)
	for range 3 {
		log.Error("record is damaged", "key", "foo")
	}
	if got := out.Take(t); len(got) != 3 || got[2]["key"] != "foo" {
		t.Errorf("got %v, want three lines with the key", got)
	}
}

func TestKeysAreLoggedAtDebugAlone(t *testing.T) {
	out, log, _ := quieted(hclog.Info)
	for text, want := range map[string]string{
		"key people/Secret@example.com/J%C3%B6rg:1: record damaged": "key ...: record damaged",
		`key "-.~:@_/Secret": deletion with a value`:                `key "...": deletion with a value`,
		"open keys/2c/,people,_secret@example.com: no room":         "open keys/2c/...: no room",
		"damaged: -/lost/Secret:@/a/-/18a.0.1.1: no head":           "damaged: -/lost/...: no head",
	} {
		log.Error("backup aborted", "error", errors.New(text))
		if got := out.Take(t); len(got) != 1 || got[0]["error"] != want {
			t.Errorf("got %v, want %q", got, want)
		}
	}
	log.Error("record is damaged", "key", "Secret", "file", "keys/2c/Secret", "error", errors.New(`open data/keys/2c/Secret: input/output error`))
	log.Warn("leftover", "file", `C:\data\keys\2c\Secret.x`, "error", fmt.Errorf("state/roster: %w", errors.ErrUnsupported))
	log.Error("not read", "error", errors.New(`backup: key Secret: record damaged; key "Secret": again; certificate with key /etc/tls: expired`))
	log.Info("told", "key", "Secret", "number", 7)
	log.Debug("not written", "key", "Secret")
	got := out.Take(t)
	if len(got) != 4 || got[0]["file"] != "keys/2c/..." || got[0]["error"] != "open data/keys/2c/...: input/output error" ||
		!strings.HasPrefix(fmt.Sprint(got[1]["error"]), "state/roster") || got[3]["number"] != 7.0 ||
		got[2]["error"] != `backup: key ...: record damaged; key "...": again; certificate with key /etc/tls: expired` {
		t.Errorf("got %v, want four lines with all but the key", got)
	}
	if strings.Contains(fmt.Sprint(got), "Secret") {
		t.Errorf("got %v, want no key", got)
	}
}

func TestFailuresThatAreKnownAgainAreBounded(t *testing.T) {
	out, log, _ := quieted(hclog.Info)
	for i := range 3 * maxFailures {
		log.Warn("request", "status", i)
	}
	if got := len(out.Take(t)); got != 3*maxFailures {
		t.Errorf("got %d lines, want %d", got, 3*maxFailures)
	}
	if got := len(log.(*dedupLogger).history.lines); got > maxFailures {
		t.Errorf("got %d known, want %d at most", got, maxFailures)
	}
}

func TestLinesOfAllPartsBecomeEventsWhateverTheLevelOfTheLog(t *testing.T) {
	_, log, _ := quieted(hclog.Error)
	log.Info("began")
	member := log.Named("membership").With("cluster", "c", "key", "Secret")
	member.Warn("member changed state", "node", "b")
	member.Warn("member changed state", "node", "b") // again, so that it is only counted
	member.Debug("nothing of note")
	log.ResetNamed("replication").Debug("pull is complete", "records", 7)
	kept, _ := log.(*dedupLogger).events.After(0)
	var got []string
	for _, e := range kept {
		got = append(got, fmt.Sprint(e.Level, " ", e.Component, ": ", e.Message, " ", e.Fields))
	}
	want := []string{
		"info node: began map[]", "warn membership: member changed state map[cluster:c node:b]",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got events %q, want %q", got, want)
	}
}

func TestEachDifferentPanicIsLogged(t *testing.T) {
	out, output := webtest.Log(hclog.Info)
	log := New(output, events.New()).Named("databases").With("db", 9)
	for _, p := range []struct{ value, stack string }{
		{"index out of range [3]", "goroutine 7: pop(0x1a40)"},
		{"index out of range [4]", "goroutine 8: pop(0x2b80)"}, // the same panic again
		{"index out of range [3]", "goroutine 7: push(0x1a40)"},
		{"nil map", "goroutine 7: pop(0x1a40)"},
	} {
		log.Error("panic in a transaction", "panic", p.value, "stack", p.stack)
	}
	log.Error("failure", "error", "panic")
	if lines := out.Take(t); len(lines) != 4 {
		t.Errorf("got the lines %v, want lines for 3 panics and the failure", lines)
	}
}
