package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestAReadNamesWritesByTheirETags(t *testing.T) {
	config, coordinator := fakes()
	coordinator.list = func(replication.Span, replication.Level) (replication.Listing, replication.Receipt, error) {
		return replication.Listing{}, replication.Receipt{Acks: 1, N: 1}, nil
	}
	var got []version.Version
	coordinator.await = func(_ string, writes []version.Version) error { got = writes; return nil }
	n := start(t, config)
	seven, eight := someVersion(7), someVersion(8)
	for given, want := range map[string][]version.Version{
		seven.String(): {seven}, "%22" + seven.String() + "%22": {seven}, "W/%22" + seven.String() + "%22": {seven},
		"%22" + seven.String() + "-gzip%22": {seven}, seven.String() + "--gzip," + eight.String(): {seven, eight},
		seven.String() + "," + eight.String(): {seven, eight}, `"` + seven.String() + `",%20"` + eight.String() + `"`: {seven, eight},
		strings.Repeat(seven.String()+",", client.MaxSeen): slices.Repeat([]version.Version{seven}, client.MaxSeen),

		"": nil, ",": nil, "x": nil, "*": nil, "1.2.3": nil, seven.String() + ",x": nil, strings.Repeat(seven.String()+",", client.MaxSeen+1): nil,
	} {
		for _, path := range []string{"/foo?r=1&seen=", "/-/keys?seen="} {
			got = nil
			a := n.Raw("GET " + path + given + " HTTP/1.1")
			if want == nil && (a.StatusCode != 400 || a.Code(t) != "bad-parameter") || want != nil && a.StatusCode != 200 || !slices.Equal(got, want) {
				t.Errorf("%s%.80s: got %d, and asked for %.80v; want %.80v", path, given, a.StatusCode, got, want)
			}
		}
	}
	if a := n.Request("PUT", "/foo?seen="+seven.String(), "x"); a.StatusCode != 400 {
		t.Errorf("on a write: got %d, want 400", a.StatusCode)
	}
}

func TestAReadSaysWhyItMissesAWrite(t *testing.T) {
	config, coordinator := fakes()
	var unseen error
	coordinator.await = func(string, []version.Version) error { return fmt.Errorf("get: %w", unseen) }
	n := start(t, config)
	tag := formatETag(someVersion(7))
	for _, row := range []struct {
		err    error
		status int
		code   string
		detail string
	}{
		{&replication.UnseenError{Version: someVersion(7), Lost: true}, 412, "precondition-failed", "No member has the write with ETag " + tag},
		{&replication.UnseenError{Version: someVersion(7), Missing: []string{"b", "c"}}, 503, "not-ready", tag + " and cannot reach b and c."},
		{&replication.UnseenError{Version: someVersion(7)}, 503, "not-ready", tag + " yet."},
		{replication.ErrBehind, 503, "not-ready", "is waiting for writes"},
	} {
		unseen = row.err
		a := n.Request("GET", "/foo?seen="+someVersion(7).String(), "")
		if detail, _ := a.Problem(t)["detail"].(string); a.StatusCode != row.status || a.Code(t) != row.code || !strings.Contains(detail, row.detail) {
			t.Errorf("%v: got %d %s, want %d %s with %q", row.err, a.StatusCode, a.Text, row.status, row.code, row.detail)
		}
	}
}

// A client that has seen a deletion can then demand nothing older, like the client that deleted the
// key.
func TestWhatIsNotThereHasTheETagOfItsDelete(t *testing.T) {
	config, coordinator := fakes()
	coordinator.get = func(string, replication.Level) (replication.Record, replication.Receipt, error) {
		return replication.Record{}, replication.Receipt{Version: someVersion(7), Acks: 1, N: 1}, replication.ErrNotFound
	}
	n := start(t, config)
	tag := formatETag(someVersion(7))
	if a := n.Request("GET", "/foo", "", "If-None-Match", tag); a.StatusCode != 404 || a.Header.Get("ETag") != tag {
		t.Errorf("got %d with ETag %q, want 404 with %q", a.StatusCode, a.Header.Get("ETag"), tag)
	}
}

func TestAReadUsesAMajorityForCommitsThatThisNodeLacks(t *testing.T) {
	config, coordinator := fakes()
	plain, stored, unseen, placeholder := someVersion(6), someVersion(7), someVersion(8), someVersion(9)
	for _, v := range []*version.Version{&stored, &unseen, &placeholder} {
		v.Timestamp = version.WriteBackAt(v.Wall, version.ByClient)
	}
	placeholder.Dot = engine.PlaceholderDot()
	var level replication.Level
	var awaited []version.Version
	coordinator.await = func(_ string, writes []version.Version) error {
		awaited = writes
		if slices.Contains(writes, unseen) {
			return &replication.UnseenError{Version: unseen, AskMajority: true}
		}
		return nil
	}
	coordinator.get = func(_ string, l replication.Level) (replication.Record, replication.Receipt, error) {
		level = l
		return replication.Record{}, replication.Receipt{Acks: 1, N: 1}, nil
	}
	coordinator.list = func(_ replication.Span, l replication.Level) (replication.Listing, replication.Receipt, error) {
		level = l
		return replication.Listing{}, replication.Receipt{Acks: 1, N: 1}, nil
	}
	n := start(t, config)
	for _, row := range []struct {
		r       string
		write   version.Version
		level   replication.Level
		awaited []version.Version
	}{
		{"1", stored, replication.LevelOne, []version.Version{stored, plain}},
		{"1", unseen, replication.LevelQuorum, []version.Version{plain}},
		{"1", placeholder, replication.LevelQuorum, []version.Version{plain}},
		{"all", unseen, replication.LevelAll, []version.Version{plain}},
	} {
		for _, path := range []string{"/foo", "/-/keys"} {
			target := fmt.Sprintf("%s?r=%s&seen=%v,%v", path, row.r, row.write, plain)
			a := n.Request("GET", target, "")
			if a.StatusCode != 200 || level != row.level || !slices.Equal(awaited, row.awaited) {
				t.Errorf("%s: got %d at level %v after waiting for %v, want 200 at %v after %v",
					target, a.StatusCode, level, awaited, row.level, row.awaited)
			}
		}
	}
}
