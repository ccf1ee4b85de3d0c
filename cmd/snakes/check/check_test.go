package check

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication/version"
)

func at(wall int64) version.Version {
	return version.Version{Wall: wall, Origin: 1, Counter: uint64(wall)}
}

// A rejection counts only if a majority is available and includes the server that received the
// request.
func TestOnlyABrokenPromiseCounts(t *testing.T) {
	began := time.Now()
	second := func(n int) time.Time { return began.Add(time.Duration(n) * time.Second) }
	sees := func(self string, absent ...string) view {
		v := view{from: second(5), to: second(5), self: self, known: 3, absent: map[string]bool{}}
		for _, id := range absent {
			v.absent[id] = true
		}
		return v
	}
	silent := func(self string) view { v := sees(self); v.err = errUnavailable; return v }
	for _, c := range []struct {
		name  string
		views [3]view // that of the server that was asked first
		want  int
	}{
		{"all are there", [3]view{sees("a"), sees("b"), sees("c")}, 1},
		{"one is gone", [3]view{sees("a", "c"), sees("b", "c"), silent("c")}, 1},
		{"one is gone, and nobody knows yet", [3]view{sees("a"), sees("b"), silent("c")}, 1},
		{"the one that was asked is gone", [3]view{silent("a"), sees("b", "a"), sees("c", "a")}, 0},
		{"the one that was asked is cut off", [3]view{sees("a", "b", "c"), sees("b"), sees("c")}, 0},
		{"others have lost the one that was asked", [3]view{sees("a"), sees("b", "a"), sees("c")}, 0},
		{"two are gone", [3]view{sees("a", "b"), silent("b"), silent("c")}, 0},
		{"one member and a replica are gone", [3]view{sees("a", "b"), silent("b"), asLearner(silent("x"))}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newObserver(make([]*client.Client, 3))
			for i, v := range c.views {
				b.views[i] = []view{v}
			}
			refused := history.Operation{Setting: "d", Start: 4 * time.Second, End: 4 * time.Second, Outcome: history.Refused, Status: 503}
			b.recordOperations(began, refused)
			if early := b.judgeFailures(second(4)); len(early) > 0 {
				t.Errorf("judged before the members can know of a death: %q", early)
			}
			if got := b.judgeFailures(second(20)); len(got) != c.want {
				t.Errorf("found %q, want %d", got, c.want)
			}
			late := history.Operation{Setting: "d", Start: 4 * time.Second, End: 7 * time.Second, Outcome: history.Unknown}
			b.recordOperations(began, late)
			if got := b.judgeFailures(second(20)); len(got) != c.want {
				t.Errorf("found %q of a late answer, want %d", got, c.want)
			}
			late.Start, late.End = 5500*time.Millisecond, 8*time.Second // after the last view
			b.recordOperations(began, late)
			if got := b.judgeFailures(second(20)); len(got) > 0 {
				t.Errorf("this program did nothing all that time, and found %q", got)
			}
			b.recordOperations(began, refused)
			if got := b.judgeFailures(second(4).Add(viewsKept)); len(got) > 0 {
				t.Errorf("judged by what is left of the views: %q", got)
			}
		})
	}
}

// A node whose links drop large packets keeps suspecting its peers, and clears them at their next small packet.
func TestASuspicionBetweenTwoPollsCounts(t *testing.T) {
	ids := []string{"a", "b", "c"}
	for _, c := range []struct {
		name      string
		suspected [3]string // by each server; the first one has rejected a write
		want      int
	}{
		{"none", [3]string{}, 1},
		{"of one peer", [3]string{"b", "", ""}, 1},
		{"of both peers", [3]string{"bc", "", ""}, 0},
		{"of the server", [3]string{"", "a", ""}, 0},
		{"among the peers", [3]string{"", "c", "b"}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			began := time.Now()
			var servers []*client.Client
			for i, self := range ids {
				var polls atomic.Int64
				server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					isLater := polls.Add(1) > 1
					m := client.Members{SelfID: self, Known: len(ids)}
					for _, id := range ids {
						member := client.Member{ID: id, State: "alive", Synced: true, Since: began.Add(-time.Hour)}
						if isLater && strings.Contains(c.suspected[i], id) {
							member.Since = began
						}
						m.Members = append(m.Members, member)
					}
					w.Header().Set("Snakes-Node", self)
					_ = json.NewEncoder(w).Encode(m) // the poll reports a failure
				}))
				defer server.Close()
				polled, err := client.New(client.Config{Servers: []string{server.URL}})
				if err != nil {
					t.Fatal(err)
				}
				servers = append(servers, polled)
			}
			b := newObserver(servers)
			for i := range 2 * len(servers) {
				b.pollServer(t.Context(), i%len(servers))
			}
			b.recordOperations(began, history.Operation{Setting: "d", Outcome: history.Refused, Status: 503})
			if got := b.judgeFailures(began.Add(time.Minute)); len(got) != c.want {
				t.Errorf("found %q, want %d", got, c.want)
			}
		})
	}
}

func TestAFileIsReadAsItWasWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kept")
	l := newLedger(Config{Prefix: "xyz"}, make([]history.Endpoint, 2), nil)
	if err := l.createFile(path); err != nil {
		t.Fatal(err)
	}
	l.recordWrite(history.Operation{Key: "xyzk1x3", Version: at(7)}, 504) // those before it were never written
	l.recordWrite(history.Operation{Key: "xyzk0x0", Version: at(5)}, 1)
	l.recordWrite(history.Operation{Key: "xyzk0x0", Version: at(9)}, 1)
	if _, err := l.takeViolations(); err != nil {
		t.Fatal(err)
	}
	if err := newLedger(Config{Prefix: "abc"}, nil, nil).createFile(path); err == nil {
		t.Error("another run may replace the file")
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"as it is": string(text), "by Windows": "\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n"),
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		prefix, entries, err := readLedger(path)
		if err != nil || prefix != "xyz" || len(entries) != 2 || entries["xyzk0x0"] != at(9) || entries["xyzk1x3"] != at(7) {
			t.Errorf("%s: got %q, %v, %v", name, prefix, entries, err)
		}
	}
}

func TestTheFileGoesBeforeItsKeys(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kept")
	if err := os.WriteFile(path, []byte(ledgerTitle+" xyz\nxyzany0x0 "+at(5).String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		w.Header().Set("ETag", `"`+at(5).String()+`"`)
		if _, err := os.Stat(path); q.Method == http.MethodDelete && err == nil {
			t.Error("the keys are deleted, and the file is there, which would take them for lost")
		}
	}))
	defer s.Close()
	result, err := Resume(t.Context(), Config{Servers: []string{s.URL}}, path)
	if _, missing := os.Stat(path); err != nil || len(result.Violations) > 0 || !result.Recovered || missing == nil {
		t.Errorf("got %+v, %v; the file: %v", result, err, missing)
	}
}

// lease is a lock that ends some time from now.
type lease struct {
	token int64
	ends  time.Duration
}

func (l *lease) Token() int64     { return l.token }
func (l *lease) Until() time.Time { return time.Now().Add(l.ends) }

func TestALockHasOneHolder(t *testing.T) {
	l := &lockers{}
	first, second := &lease{1, time.Minute}, &lease{2, time.Minute}
	l.recordHolder(first)
	l.clearHolder(first)
	l.recordHolder(second)
	second.ends = -time.Second
	l.recordHolder(&lease{3, time.Minute})  // after the second has expired
	l.recordHolder(&lease{2, -time.Second}) // a reply that arrives after its lock has expired
	if wrong := l.takeViolations(); len(wrong) > 0 {
		t.Errorf("one after the other: %q", wrong)
	}
	l.recordHolder(&lease{4, time.Minute})
	if wrong := l.takeViolations(); len(wrong) != 1 || !strings.Contains(wrong[0].Message, "two holders") {
		t.Errorf("two at the same time: %q", wrong)
	}
	l = &lockers{token: 4}
	l.recordHolder(&lease{4, time.Minute})
	if wrong := l.takeViolations(); len(wrong) != 1 || !strings.Contains(wrong[0].Message, "token") {
		t.Errorf("a token for the second time: %q", wrong)
	}
}

func TestAWatchTellsNothingOlderAndMissesNothing(t *testing.T) {
	tell := func(w *watches, kind client.EventType, v int64) {
		w.recordEvent(0, "", client.Event{Type: kind, Key: "foo", ETag: `"` + at(v).String() + `"`})
	}
	w := &watches{reported: []map[string]watchState{{}}}
	tell(w, client.Put, 2)
	tell(w, client.Put, 2)
	last := map[string]history.Operation{"foo": {Key: "foo", Outcome: history.Done, Version: at(3)}}
	if missed := w.findMissed(last); missed == "" {
		t.Error("the last write was not told, and nothing is missed")
	}
	tell(w, client.Put, 3)
	if missed := w.findMissed(last); missed != "" || len(w.wrong) > 0 {
		t.Errorf("all was reported: %s, %q", missed, w.wrong)
	}
	last["foo"] = history.Operation{Key: "foo", Outcome: history.Absent}
	if missed := w.findMissed(last); missed == "" {
		t.Error("a delete was not told, and nothing is missed")
	}
	tell(w, client.Put, 1)
	if len(w.wrong) != 1 {
		t.Errorf("an older state: %q", w.wrong)
	}
	w = &watches{reported: []map[string]watchState{{}}}
	tell(w, client.Put, 2)
	w.recordEvent(0, "", client.Event{Type: client.Reset})
	if tell(w, client.Put, 1); len(w.wrong) > 0 {
		t.Errorf("after a reset: %q", w.wrong)
	}
}

func TestMembersMustNotDifferForLong(t *testing.T) {
	began, c := time.Now(), &copies{}
	for _, step := range []struct {
		after, healthy time.Duration // all members have been there since healthy
		etags          []string
		same           bool
		wrong          int
	}{
		{0, 0, []string{"1", "1", ""}, false, 0},
		{copyLimit, 0, []string{"2", "1", "2"}, false, 0}, // written meanwhile
		{2 * copyLimit, 0, []string{"2", "1", "2"}, false, 0},
		{5 * copyLimit, 5 * copyLimit, []string{"2", "1", "2"}, false, 0}, // a member was away until now
		{5*copyLimit + 1, 5 * copyLimit, []string{"2", "1", "2"}, false, 1},
		{6 * copyLimit, 0, []string{"2", "2", "2"}, true, 0},
		{7 * copyLimit, 0, []string{"2", "1", "2"}, false, 0},
	} {
		etags := map[string][]string{"foo": step.etags, "bar": {"5", "5", "5"}}
		if same, wrong := c.compareKeys(etags, began.Add(step.healthy), began.Add(step.after)); same != step.same || len(wrong) != step.wrong {
			t.Errorf("after %v with %q: got %t, %q", step.after, step.etags, same, wrong)
		}
	}
}

// The watch's own server may be the one that is partitioned.
func TestAWatchMissesNothingWhileAMemberIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		last := map[string]history.Operation{"foo": {Key: "foo", Outcome: history.Done, Version: at(3)}}
		read := func() (map[string]history.Operation, error) { return last, nil }
		w, members := &watches{reported: []map[string]watchState{{}}}, &observer{}
		if wrong, err := w.compareEvents(members, last, read); len(wrong) > 0 || err != nil {
			t.Errorf("a member is away: got %q, %v", wrong, err)
		}
		members.healthy = time.Now()
		if wrong, err := w.compareEvents(members, last, read); len(wrong) != 1 || err != nil {
			t.Errorf("all are there: got %q, %v, want one event that was missed", wrong, err)
		}
	})
}

func TestAKeyMayComeBackByAWriteThatWasUnderWay(t *testing.T) {
	c := &copies{deleted: map[string]bool{}}
	c.recordDeleted([]history.Operation{{Kind: history.Put, Key: "foo", Outcome: history.Done}, {Kind: history.Put, Key: "bar", Outcome: history.Unknown}})
	if !c.deleted["foo"] || c.deleted["bar"] {
		t.Errorf("got %v, want foo alone to stay deleted", c.deleted)
	}
}

func TestAllKeysMustBeTheSameInTheEnd(t *testing.T) {
	for name, c := range map[string]struct {
		digest func(after time.Duration) string // of the second server; the first has "1"
		wrong  int
	}{
		"a member lacks keys":           {func(time.Duration) string { return "2" }, 1},
		"it gets them soon":             {func(after time.Duration) string { return fmt.Sprint(2 - after/copyLimit) }, 0},
		"another user writes all along": {func(after time.Duration) string { return fmt.Sprint(2 + after) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, r := time.Now(), &run{members: &observer{healthy: time.Now()}}
				r.awaitDigests(t.Context(), func(context.Context) ([]string, error) { return []string{"1", c.digest(time.Since(began))}, nil })
				if len(r.Violations) != c.wrong {
					t.Errorf("got %q, want %d", r.Violations, c.wrong)
				}
			})
		})
	}
}

// Closing a connection that looks idle can fail a write whose response has just arrived. The check
// would report that write as not served.
func TestTheEndOfARoundLeavesTheLedgersConnectionsOpen(t *testing.T) {
	for name, given := range map[string]*http.Client{"default": nil, "given client": {Transport: new(http.Transport)}, "zero client": {}} {
		t.Run(name, func(t *testing.T) {
			const rounds = 5
			from := make(chan string, rounds)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/ledger" {
					from <- r.RemoteAddr
				}
				w.WriteHeader(http.StatusCreated)
			}))
			defer server.Close()
			r, err := newRun(Config{Servers: []string{server.URL}, Prefix: "check", HTTPClient: given})
			if err != nil {
				t.Fatal(err)
			}
			defer r.closeClients()
			connections := map[string]bool{}
			for range rounds {
				if o := r.ledger.doOperation(history.Operation{Kind: history.Put, Key: "ledger", Value: 1}); o.Outcome != history.Done {
					t.Fatal(o)
				}
				connections[<-from] = true
				round := &history.Clients{History: history.New(), Nodes: r.endpoints, Plain: "d", Mixed: "d"}
				round.Rest = func(*rand.Rand, history.Operation) time.Duration { return 0 }
				round.Start()
				round.Stop()
			}
			if len(connections) == rounds { // on a busy machine, net/http may drop some of them itself
				t.Error("the ledger needed a new connection after each round")
			}
		})
	}
}

func TestARequestWithoutAResponseNamesTheCause(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer server.Close()
	r, err := newRun(Config{Servers: []string{server.URL}, Prefix: "check"})
	if err != nil {
		t.Fatal(err)
	}
	defer r.closeClients()
	o := r.ledger.doOperation(history.Operation{Kind: history.Put, Key: "ledger", Value: 1})
	if o.Why == "" || !strings.Contains(o.String(), server.URL) {
		t.Errorf("got %q, want the error of the connection", o)
	}
}

func TestAViolationIsReportedWhileNoServerIsAvailable(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()
	isFailedRequest := func(v history.Violation) bool { return v.Anomaly == history.FailedRequest }
	r, err := newRun(Config{Servers: []string{server.URL}, Prefix: "check", Ignore: isFailedRequest})
	if err != nil {
		t.Fatal(err)
	}
	defer r.closeClients()
	lost := history.Violationf(history.LostWrite, "lost")
	r.ledger.wrong = []history.Violation{history.Violationf(history.FailedRequest, "ignored"), lost}
	load := &history.Clients{History: history.New(), Nodes: r.endpoints}
	load.PutOnce()
	if _, err := r.readAll(t.Context(), load); err == nil || len(r.Violations) != 1 || r.Violations[0] != lost {
		t.Errorf("got %v and the violations %q, want an error and only the lost write", err, r.Violations)
	}
}

// Replicas may differ during a partition, even if no side has a majority that would report the
// others as down.
func TestAClusterWithoutAMajorityIsNotHealthy(t *testing.T) {
	b := newObserver(make([]*client.Client, 3))
	for _, isolated := range []bool{false, true} {
		for i, self := range []string{"a", "b", "c"} {
			v := view{self: self, known: 3}
			if isolated {
				v.absent = map[string]bool{"a": true, "b": true, "c": true}
				delete(v.absent, self)
			}
			b.views[i] = []view{v}
		}
		b.countOutages()
		if healthy := !b.healthySince().IsZero(); healthy == isolated {
			t.Errorf("all nodes isolated: %t; got healthy: %t", isolated, healthy)
		}
	}
}

func asLearner(v view) view {
	v.isLearner = true
	return v
}
