package api

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/replication"
)

// writes makes the coordinator record the keys that are written.
func writes(c *fakeCoordinator) *[]string {
	var keys []string
	c.put = func(key string, _ []byte, _ string, _ replication.Level) (replication.Receipt, error) {
		keys = append(keys, key)
		return replication.Receipt{Version: someVersion(1)}, nil
	}
	c.delete = func(key string, _ replication.Level) (replication.Receipt, error) {
		keys = append(keys, key)
		return replication.Receipt{Version: someVersion(1)}, nil
	}
	return &keys
}

func TestAnyKeyHasOneSpelling(t *testing.T) {
	config, coordinator := fakes()
	keys := writes(coordinator)
	n := start(t, config)
	for target, says := range map[string]string{
		"/foo": "", "/my-key": "", "/user:1": "", "/user/ann@example.com/name": "", "/J%C3%B6rg%20B.": "", "/50%25": "", "/%00%FF": "", "/-a": "", "/a/-/b": "",
		"/favicon.ico": "", "/" + strings.Repeat("a/", 127) + "b": "", "/2f1c8a0e-9f0b-4c9e-8a39-0e6f2f6c2d11": "",
		"/user%2f1":                              "This key must be URL-encoded as user/1, not",
		"//foo":                                  "A key must not start with a slash; use foo, or pass it as a name",
		"/foo/":                                  "GET /-/keys?prefix=foo/",
		"/a//b":                                  "empty, . or .. segment",
		"/a/../b":                                "empty, . or .. segment",
		"/a/%2e%2e/b":                            "empty, . or .. segment",
		"/a/%2F":                                 "empty, . or .. segment",
		"/.":                                     "empty, . or .. segment",
		"/" + strings.Repeat("a/", 128) + "b":    "this key has 257",
		"/" + strings.Repeat("%20", 86) + "?w=1": "counts as three. This key has 258",
	} {
		for _, method := range []string{"PUT", "DELETE"} {
			*keys = nil
			a := n.Raw(method+" "+target+" HTTP/1.1", "Content-Length: 0")
			switch {
			case says == "" && (a.StatusCode/100 != 2 || len(*keys) != 1 || "/"+(*keys)[0] != target):
				t.Errorf("%s %s: got %d %s, and %q was written", method, target, a.StatusCode, a.Text, *keys)
			case says != "" && (a.StatusCode != 400 || a.Code(t) != "bad-key" || !strings.Contains(a.Text, says) || len(*keys) > 0):
				t.Errorf("%s %s: got %d %s, want %s", method, target, a.StatusCode, a.Text, says)
			}
		}
	}
}

func TestAnEscapedPathOfTheNodeIsNoKeyAndNoPath(t *testing.T) {
	config, coordinator := fakes()
	keys := writes(coordinator)
	n := start(t, config)
	for _, path := range []string{"/%2D/leave", "/%2d%2Fleave", "/-%2Fleave", "/%2D"} {
		for _, method := range []string{"PUT", "DELETE", "GET"} {
			if a := n.Request(method, path, ""); a.StatusCode != 400 || a.Code(t) != "bad-key" || len(*keys) > 0 {
				t.Errorf("%s %s: got %d %s, and %q was written; want 400 bad-key", method, path, a.StatusCode, a.Text, *keys)
			}
		}
	}
}

// These are the encodings of one key by JavaScript, Python, Go and curl, and by hand.
func TestAllSpellingsOfAKeyMeanTheOneThatIsStored(t *testing.T) {
	config, coordinator := fakes()
	keys := writes(coordinator)
	var read string
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		read = key
		return replication.Record{Key: key, Version: someVersion(1), Value: []byte("v")}, replication.Receipt{}, nil
	}
	n := start(t, config)
	for target, want := range map[string]string{
		"/user/ann%40example.com":        "user/ann@example.com",
		"/user%3A1":                      "user:1",
		"/%66oo":                         "foo",
		"/j%c3%b6rg":                     "j%C3%B6rg",
		"/j\xc3\xb6rg":                   "j%C3%B6rg",
		"/a+b":                           "a%2Bb",
		"/a=(b)":                         "a%3D%28b%29",
		"/50%25%20off":                   "50%25%20off",
		"/" + strings.Repeat("%61", 255): strings.Repeat("a", 255),
	} {
		*keys, read = nil, ""
		spelled := "/" + want
		if target == spelled {
			spelled = ""
		}
		if a := n.Raw("PUT "+target+" HTTP/1.1", "Content-Length: 0"); a.StatusCode != 201 || len(*keys) != 1 || (*keys)[0] != want || a.Header.Get("Location") != spelled {
			t.Errorf("PUT %s: got %d %s, %q was written, Location %q; want %q", target, a.StatusCode, a.Text, *keys, a.Header.Get("Location"), want)
		}
		if a := n.Raw("GET "+target+" HTTP/1.1", "Content-Length: 0"); a.StatusCode != 200 || read != want || a.Header.Get("Content-Location") != spelled {
			t.Errorf("GET %s: got %d %s, %q was read, Content-Location %q; want %q", target, a.StatusCode, a.Text, read, a.Header.Get("Content-Location"), want)
		}
		if a := n.Raw("DELETE "+target+" HTTP/1.1", "Content-Length: 0"); a.StatusCode != 204 || len(*keys) != 2 || (*keys)[1] != want {
			t.Errorf("DELETE %s: got %d %s, %q was written, want %q", target, a.StatusCode, a.Text, *keys, want)
		}
	}
}

func TestAPlainNodeReadsWhatOthersTookAndSaysHowToTakeMore(t *testing.T) {
	config, coordinator := fakes()
	config.PlainKeys = true
	keys := writes(coordinator)
	there := false
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		if !there {
			return replication.Record{}, replication.Receipt{}, replication.ErrNotFound
		}
		return replication.Record{Key: key, Version: someVersion(1), Value: []byte("v")}, replication.Receipt{}, nil
	}
	coordinator.inspect = func(key string) (replication.Inspection, error) {
		if !there {
			return replication.Inspection{Key: key}, nil
		}
		return replication.Inspection{Key: key, Winner: someVersion(1)}, nil
	}
	n := start(t, config)
	for _, there = range []bool{false, true} {
		for _, request := range []string{"PUT /user/1", "DELETE /user/1", "GET /user/1", "GET /-/inspect/user/1"} {
			a := n.Raw(request+" HTTP/1.1", "Content-Length: 0")
			if there && strings.HasPrefix(request, "GET") {
				if a.StatusCode != 200 {
					t.Errorf("%s of what is there: got %d %s", request, a.StatusCode, a.Text)
				}
			} else if a.StatusCode != 400 || a.Code(t) != "bad-key" || !strings.Contains(a.Text, "--keys plain") {
				t.Errorf("%s, there %t: got %d %s, want the flag that forbids it", request, there, a.StatusCode, a.Text)
			}
		}
	}
	if len(*keys) > 0 {
		t.Errorf("%q were written", *keys)
	}
}

func TestAnyKeyIsWritableByDefaultWithoutARead(t *testing.T) {
	config, coordinator := fakes()
	keys := writes(coordinator)
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		t.Errorf("the write has read %s", key)
		return replication.Record{}, replication.Receipt{}, replication.ErrNotFound
	}
	n := start(t, config)
	for request, key := range map[string]string{
		"PUT /my-key": "my-key", "PUT /-/value?name=user:1&w=1": "user:1", "DELETE /app/db/host": "app/db/host",
	} {
		*keys = nil
		if a := n.Raw(request+" HTTP/1.1", "Content-Length: 0"); a.StatusCode/100 != 2 || !slices.Equal(*keys, []string{key}) {
			t.Errorf("%s: got %d %s and writes to %q, want %s", request, a.StatusCode, a.Text, *keys, key)
		}
	}
}

// A name= that looks URL-encoded is taken literally, in every request that names a key.
func TestEveryNameIsAKeyOfItsOwn(t *testing.T) {
	config, coordinator := fakes()
	keys := writes(coordinator)
	coordinator.list = func(span replication.Span, _ replication.Level) (replication.Listing, replication.Receipt, error) {
		return replication.Listing{Keys: []replication.Entry{{Key: span.Prefix + "x", Version: someVersion(1)}}}, replication.Receipt{}, nil
	}
	coordinator.deletePrefix = func(d replication.PrefixDeletion) (replication.PrefixDeleted, error) {
		*keys = append(*keys, d.Prefix)
		return replication.PrefixDeleted{Done: true}, nil
	}
	n := start(t, config)
	for name, want := range map[string]string{
		"50%": "50%25", "50%25": "50%2525", "page/a%20b": "page/a%2520b", "page/a b": "page/a%20b", "foo": "foo", "/a/": "%01/a/%01", "-/leave": "%01-/leave", "": "%01",
	} {
		*keys = nil
		query, text := url.QueryEscape(name), string(wire.EncodeLine(name))
		for _, target := range []string{"/-/value?name=" + query, "/-/value?key=&name=" + query} { // generated clients always send key
			n.Request("PUT", target, "v")
			n.Request("DELETE", target, "")
		}
		a := n.Request("POST", "/-/batch", `[{"put":"","name":`+text+`,"value":"v"},{"delete":"","name":`+text+`}]`)
		if !slices.Equal(*keys, slices.Repeat([]string{want}, 6)) {
			t.Errorf("%q: wrote %q, want %s; %s", name, *keys, want, a.Text)
		}
		named := `"key":"` + want + `",`
		if !strings.Contains(a.Text, named) || strings.Contains(a.Text, `"name":`+strings.TrimSpace(text)) != (name != want && name != "") {
			t.Errorf("%q: the batch answers %s", name, a.Text)
		}
		if name == "" || strings.HasSuffix(name, "/") {
			continue
		}
		if a := n.Request("GET", "/-/keys?name-prefix="+query, ""); !strings.Contains(a.Text, `"key":"`+want+`x"`) || name != want && !strings.Contains(a.Text, `"name":`+strings.TrimSuffix(strings.TrimSpace(text), `"`)+`x"`) {
			t.Errorf("%q: the list answers %s", name, a.Text)
		}
		*keys = nil
		if n.Request("DELETE", "/-/keys?name-prefix="+query, ""); !slices.Equal(*keys, []string{want}) {
			t.Errorf("%q: deleted what begins with %q, want %s", name, *keys, want)
		}
	}
	long := strings.Repeat("%25", 90)
	for target, code := range map[string]string{
		"/-/value?name=a&key=b": "bad-parameter", "/-/value?name=" + long: "bad-key", "/-/keys?prefix=a&name-prefix=a": "bad-parameter", "/-/keys?name-prefix=" + long: "bad-parameter",
		"/-/watch?name=a&prefix=b": "bad-parameter", "/-/watch?key=a&name-prefix=b": "bad-parameter", "/-/watch?name=" + long: "bad-key",
	} {
		if a := n.Request("GET", target, ""); a.StatusCode != 400 || a.Code(t) != code {
			t.Errorf("%.40s: got %d %s, want 400 %s", target, a.StatusCode, a.Text, code)
		}
	}
	a := n.Request("POST", "/-/batch", `[{"get":"","name":"`+strings.Repeat("%", 90)+`"},{"get":"foo"}]`)
	if !strings.Contains(a.Text, `"status":400`) || !strings.Contains(a.Text, `"status":200`) || !strings.Contains(a.Text, "too long") {
		t.Errorf("a name without a key beside another operation: got %s", a.Text)
	}
	if a := n.Request("POST", "/-/batch", `[{"get":"a","name":"b"}]`); a.StatusCode != 400 || !strings.Contains(a.Text, "the key must be empty when name is set") {
		t.Errorf("a name beside a key: got %d %s", a.StatusCode, a.Text)
	}
}

func TestABeginningOfKeysIsTakenAsPeopleTypeIt(t *testing.T) {
	config, coordinator := fakes()
	coordinator.list = func(span replication.Span, _ replication.Level) (replication.Listing, replication.Receipt, error) {
		return replication.Listing{Next: span.Prefix + " " + span.After}, replication.Receipt{}, nil
	}
	n := start(t, config)
	for query, want := range map[string]string{
		"prefix=user/":                           "user/ ",
		"prefix=J%C3%B6rg&after=J%C3%B6rg%20B.":  "J%C3%B6rg J%C3%B6rg%20B.",
		"prefix=" + url.QueryEscape("J%C3%B6rg"): "J%C3%B6rg ",
		"prefix=my+key":                          "my%20key ",
		"after=" + url.QueryEscape("50%"):        " 50%25",
		"prefix=-":                               "- ",
		"prefix=user/.":                          "user/. ",
	} {
		if a := n.Request("GET", "/-/keys?"+query, ""); a.StatusCode != 200 || !strings.Contains(a.Text, `"next":"`+want+`"`) {
			t.Errorf("%s: got %d %s, want %q", query, a.StatusCode, a.Text, want)
		}
	}
	for _, path := range []string{"/-/keys?prefix=-/", "/-/watch?prefix=-/lost", "/-/watch?prefix=a//", "/-/keys?after=" + strings.Repeat("a", 256)} {
		if a := n.Request("GET", path, ""); a.StatusCode != 400 || a.Code(t) != "bad-parameter" {
			t.Errorf("%s: got %d %s, want 400 bad-parameter", path, a.StatusCode, a.Text)
		}
	}
}
