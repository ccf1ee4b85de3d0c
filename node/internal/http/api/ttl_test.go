package api

import (
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

func TestATimeToLiveIsTakenOrRefusedClearly(t *testing.T) {
	config, coordinator := fakes()
	n := start(t, config)
	for _, row := range []struct {
		request string
		status  int
		expires string
		detail  string
	}{
		{"PUT /foo?ttl=30m", 201, "Thu, 01 Jan 1970 00:30:00 GMT", ""},
		{"PUT /foo?ttl=1d&w=all", 201, "Fri, 02 Jan 1970 00:00:00 GMT", ""},
		{"PUT /foo?w=2&ttl=90", 201, "Thu, 01 Jan 1970 00:01:30 GMT", ""},
		{"PUT /foo?ttl=1800.0", 201, "Thu, 01 Jan 1970 00:30:00 GMT", ""}, // as Python's total_seconds() gives it
		{"PUT /foo?ttl=1.9s", 201, "Thu, 01 Jan 1970 00:00:01 GMT", ""},   // rounded down
		{"PUT /foo", 201, "", ""},
		{"PUT /foo?ttl=", 400, "", `ttl must be from 1s to 3650d, such as 90s, 30m, 12h or 7d, or keep, not ""`},
		{"PUT /foo?ttl=1h&value=keep", 400, "", "the request must not have a body"},
		{"PUT /foo?ttl=keep&value=keep", 400, "", "would change nothing"},
		{"PUT /foo?ttl=1h&value=x", 400, "", "Send the value in the request body"},
		{"GET /foo?value=keep", 400, "", `Unknown parameter "value" for GET`},
		{"PUT /foo?ends=tomorrow", 400, "", "ends must be a time"},
		{"PUT /foo?ends=9999-01-01T00:00:00Z", 400, "", "at most 3650 days"},
		{"PUT /foo?ends=1971-01-01T00:00:00Z&ttl=1h", 400, "", "cannot be combined"},
		{"PUT /foo?ttl=0", 400, "", "ttl must be"},
		{"PUT /foo?ttl=11y", 400, "", "ttl must be"},
		{"PUT /foo?ttl=1h&ttl=2h", 400, "", "more than once"},
		{"PUT /foo?TTL=1h", 400, "", `Unknown parameter "TTL"`},
		{"GET /foo?_=1441835249458", 200, "", ""}, // jQuery adds it against caches
		{"HEAD /foo?r=all&_=1", 200, "", ""},
		{"PUT /foo?_=1", 400, "", `Unknown parameter "_" for PUT`},
		{"GET /foo?ttl=1h", 400, "", `Unknown parameter "ttl" for GET`},
		{"DELETE /foo?ttl=1h", 400, "", `Unknown parameter "ttl" for DELETE`},
	} {
		method, path, _ := strings.Cut(row.request, " ")
		a := n.Request(method, path, "x")
		if expires := a.Header.Get("Expires"); a.StatusCode != row.status || expires != row.expires || !strings.Contains(a.Text, strings.ReplaceAll(row.detail, `"`, `\"`)) {
			t.Errorf("%s: got %d, expires %q: %s", row.request, a.StatusCode, expires, a.Text)
		}
	}

	coordinator.current = replication.Meta{Version: someVersion(7), Ends: 90_000}
	a := n.Request("PUT", "/foo?ttl=1h", "x", "If-None-Match", "*")
	if expires := a.Header.Get("Expires"); a.StatusCode != 412 || expires != "Thu, 01 Jan 1970 00:01:30 GMT" {
		t.Errorf("a first write of what is there: got %d, and it ends at %q", a.StatusCode, expires)
	}
}

// keep selects the one that stays unchanged.
func TestAValueAndItsTimeToLiveAreReplacedApart(t *testing.T) {
	for _, row := range []struct {
		request, body, header string
		there                 bool
		status                int
		expires, written      string // written is the value, empty if there was no write
	}{
		{"PUT /foo?ttl=keep", "new", "", true, 201, "Thu, 01 Jan 1970 00:01:30 GMT", "new"},
		{"PUT /foo?ttl=keep", "new", "If-Match: *", true, 201, "Thu, 01 Jan 1970 00:01:30 GMT", "new"},
		{"PUT /foo?ttl=keep", "new", "", false, 404, "", ""},
		{"PUT /foo?ttl=keep", "new", "If-Match: *", false, 412, "", ""},
		{"PUT /foo?ttl=keep", "new", "If-None-Match: *", false, 400, "", ""},
		{"PUT /foo?ttl=keep", "new", `If-Match: "none+00000000"`, true, 412, "Thu, 01 Jan 1970 00:01:30 GMT", ""}, // of a conflict without a current value
		{"PUT /foo?ttl=keep", "new", `If-Match: "none+00000000"`, false, 404, "", ""},
		{"PUT /foo?value=keep&ttl=1h", "", "", true, 201, "Thu, 01 Jan 1970 01:00:00 GMT", "old"},
		{"PUT /foo?value=keep", "", "", true, 201, "", "old"},
		{"PUT /foo?value=keep&ttl=1h", "", "If-Match: *", true, 201, "Thu, 01 Jan 1970 01:00:00 GMT", "old"},
		{"PUT /foo?value=keep&ttl=1h", "", `If-Match: "x"`, true, 412, "Thu, 01 Jan 1970 00:01:30 GMT", ""},
		{"PUT /foo?value=keep&ttl=1h", "", "", false, 404, "", ""},
		{"PUT /foo?value=keep&ttl=1h", "", "If-Match: *", false, 412, "", ""},
		{"PUT /foo?value=keep&ttl=1h", "", "If-None-Match: *", false, 404, "", ""},
	} {
		config, coordinator := fakes()
		n, written := start(t, config), ""
		coordinator.put = func(_ string, value []byte, contentType string, _ replication.Level) (replication.Receipt, error) {
			written = string(value)
			if written == "old" && contentType != "text/x" {
				t.Errorf("%s: the type is %s", row.request, contentType)
			}
			return replication.Receipt{Version: someVersion(9), N: 3, Acks: 3}, nil
		}
		coordinator.get = func(string, replication.Level) (replication.Record, replication.Receipt, error) {
			if !row.there {
				return replication.Record{}, replication.Receipt{}, replication.ErrNotFound
			}
			return replication.Record{Key: "foo", Version: someVersion(7), Value: []byte("old"), ContentType: "text/x", Ends: 90_000}, replication.Receipt{}, nil
		}
		if row.there {
			coordinator.current = replication.Meta{Version: someVersion(7), Ends: 90_000}
		}
		method, path, _ := strings.Cut(row.request, " ")
		var headers []string
		if name, text, given := strings.Cut(row.header, ": "); given {
			headers = []string{name, text}
		}
		a := n.Request(method, path, row.body, headers...)
		if expires := a.Header.Get("Expires"); a.StatusCode != row.status || expires != row.expires || written != row.written {
			t.Errorf("%s with %q where there is a value: %t: got %d, expires %q, wrote %q: %s", row.request, row.header, row.there, a.StatusCode, expires, written, a.Text)
		}
	}
}

func TestAnswersSayWhenAValueExpires(t *testing.T) {
	config, coordinator := fakes()
	ends := time.Date(2026, 12, 21, 7, 30, 0, 999e6, time.UTC)
	tag := `"` + someVersion(7).String() + `"`
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		return replication.Record{Key: key, Version: someVersion(7), Ends: ends.UnixMilli()}, replication.Receipt{N: 1, Acks: 1}, nil
	}
	coordinator.list = func(replication.Span, replication.Level) (replication.Listing, replication.Receipt, error) {
		return replication.Listing{Keys: []replication.Entry{
			{Key: "a", Version: someVersion(7), Ends: ends.UnixMilli()}, {Key: "b", Version: someVersion(7)},
		}}, replication.Receipt{}, nil
	}
	n := start(t, config)
	for _, row := range []struct {
		method, header string
		status         int
	}{{"GET", "If-Match", 200}, {"HEAD", "If-Match", 200}, {"GET", "If-None-Match", 304}} {
		a := n.Request(row.method, "/foo", "", row.header, tag)
		if got := a.Header.Get("Expires"); a.StatusCode != row.status || got != "Mon, 21 Dec 2026 07:30:00 GMT" {
			t.Errorf("%s %s: got %d, expires %q", row.method, row.header, a.StatusCode, got)
		}
	}
	if a := n.Request("GET", "/-/keys", ""); !strings.Contains(a.Text, `"ends":"2026-12-21T07:30:00.999Z"`) || strings.Count(a.Text, "ends") != 1 {
		t.Errorf("list: got %s", a.Text)
	}
}
