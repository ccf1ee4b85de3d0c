package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/replication"
)

func TestListAnswersAPage(t *testing.T) {
	config, coordinator := fakes()
	coordinator.list = func(span replication.Span, level replication.Level) (replication.Listing, replication.Receipt, error) {
		receipt := replication.Receipt{Acks: 2, N: 3, Missing: []string{"node-c"}}
		if span.Prefix == "none" {
			return replication.Listing{}, receipt, nil
		}
		return replication.Listing{
			Keys: []replication.Entry{
				{Key: "foo", Version: someVersion(7), Size: 10},
				{Key: fmt.Sprintf("%s.%s.%d.%v", span.Prefix, span.After, span.Limit, level), Version: someVersion(8)},
			},
			Next: "foo",
		}, receipt, nil
	}
	n := start(t, config)
	text := func(key string) string {
		return fmt.Sprintf(`{"keys":[{"key":"foo","etag":%s,"size":10,"written":"2026-11-22T12:00:00Z"},`+
			`{"key":"%s","etag":%s,"size":0,"written":"2026-11-22T12:00:00Z"}],"next":"foo"}`+"\n",
			quoted(formatETag(someVersion(7))), key, quoted(formatETag(someVersion(8))))
	}
	for query, want := range map[string]string{
		"":                                    text("..100.default"),
		"?prefix=a&after=ab&limit=1&r=quorum": text("a.ab.1.quorum"),
		"?prefix=&after=&limit=1000&r=2":      text("..1000.2"),
		"?prefix=none":                        `{"keys":[],"next":""}` + "\n",
	} {
		a := n.Request("GET", "/-/keys"+query, "")
		if a.StatusCode != 200 || a.Text != want || a.Header.Get("Content-Type") != "application/json" {
			t.Errorf("GET /-/keys%s: got %d %s, want %s", query, a.StatusCode, a.Text, want)
		}
		if got, want := a.Header.Get("Snakes-Acks"), "2/3; missing=node-c"; got != want {
			t.Errorf("GET /-/keys%s: Snakes-Acks: got %q, want %q", query, got, want)
		}
	}
	if a := n.Request("HEAD", "/-/keys", ""); a.StatusCode != 200 || a.Text != "" {
		t.Errorf("HEAD: got %d %q", a.StatusCode, a.Text)
	}
}

func quoted(s string) string {
	b, _ := json.Marshal(s)
	return string(b)
}

func TestListRefusesWhatMakesNoSense(t *testing.T) {
	config, coordinator := fakes()
	coordinator.list = func(replication.Span, replication.Level) (replication.Listing, replication.Receipt, error) {
		return replication.Listing{}, replication.Receipt{N: 3, Acks: 1}, &replication.QuorumError{Op: "list", Need: 2, Alive: 1, Known: 3, Acks: 1}
	}
	n := start(t, config)
	for _, query := range []string{
		"limit=0", "limit=1001", "limit=-1", "limit=", "limit=x", "limit=99999999999999999999", "prefix=a//b", "after=-/x", "r=0", "w=1",
		"prefix=a&prefix=b", "x=1", "values=0", "values=",
	} {
		if a := n.Request("GET", "/-/keys?"+query, ""); a.StatusCode != 400 || a.Code(t) != "bad-parameter" {
			t.Errorf("?%s: got %d, want 400 bad-parameter", query, a.StatusCode)
		}
	}
	if a := n.Request("GET", "/-/keys", ""); a.StatusCode != 503 || a.Code(t) != "quorum" || a.Header.Get("Snakes-Acks") != "1/3" {
		t.Errorf("too few replicas: got %d, %q", a.StatusCode, a.Header.Get("Snakes-Acks"))
	}
}

func TestListOfOneLevelHasFolders(t *testing.T) {
	config, coordinator := fakes()
	coordinator.listFolders = func(span replication.Span, delimiter string, level replication.Level, here bool) (replication.Listing, replication.Receipt, error) {
		asked := fmt.Sprintf("%s.%s.%d.%s.%v.%v", span.Prefix, span.After, span.Limit, delimiter, level, here)
		return replication.Listing{Folders: []string{asked + "/", "b/"}, Next: "b/"}, replication.Receipt{Acks: 2, N: 3}, nil
	}
	n := start(t, config)
	for query, want := range map[string]string{
		"delimiter=/": `{"keys":[],"folders":["..100./.default.false/","b/"],"next":"b/"}` + "\n",
		"prefix=a/&after=a/b/&delimiter=--&limit=7": `{"keys":[],"folders":["a/.a/b/.7.--.default.false/","b/"],"next":"b/"}` + "\n",
	} {
		if a := n.Request("GET", "/-/keys?"+query, ""); a.StatusCode != 200 || a.Text != want {
			t.Errorf("?%s: got %d %s, want %s", query, a.StatusCode, a.Text, want)
		}
	}
	for _, delimiter := range []string{"", "/,", ",", "//", "%20", "%25", strings.Repeat("a", 256)} {
		if a := n.Request("GET", "/-/keys?delimiter="+delimiter, ""); a.StatusCode != 400 || a.Code(t) != "bad-parameter" {
			t.Errorf("delimiter %q: got %d, want 400 bad-parameter", delimiter, a.StatusCode)
		}
	}
}

func TestListLinksToItsNextPage(t *testing.T) {
	config, coordinator := fakes()
	coordinator.list = func(span replication.Span, _ replication.Level) (replication.Listing, replication.Receipt, error) {
		if span.After == "a%2520b" {
			return replication.Listing{}, replication.Receipt{}, nil
		}
		return replication.Listing{Next: "a%2520b"}, replication.Receipt{}, nil
	}
	n := start(t, config)
	const next = "/-/keys?after=a%252520b&limit=5&prefix=a"
	if got, want := n.Request("GET", "/-/keys?prefix=a&limit=5&after=a", "").Header.Get("Link"), "<"+next+`>; rel="next"`; got != want {
		t.Errorf("got the link %s, want %s", got, want)
	}
	if a := n.Request("GET", next, ""); a.StatusCode != 200 || a.Header["Link"] != nil {
		t.Errorf("the last page: got %d and the link %q", a.StatusCode, a.Header["Link"])
	}
}
