package token

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

func mustParse(t *testing.T, text string) *Set {
	t.Helper()
	set, err := Parse([]byte(text))
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return set
}

func TestAttributesDescribeTheGrant(t *testing.T) {
	for line, want := range map[string]Grant{
		"write T":                                {Role: Write},
		"write T db=1 evict=true":                {Role: Write, Prefix: "1/", Evict: true},
		"write T evict=false":                    {Role: Write},
		"write T bulk-delete=deny":               {Role: Write, DenyBulkDelete: true},
		"write T max-size=1.25Mi":                {Role: Write, MaxSize: 5 << 18},
		"write T max-size=1024mib":               {Role: Write, MaxSize: 1 << 30, maxSizeText: "1024MiB"},
		"read T multi-key=non-atomic":            {Role: Read},
		"write T multi-key=reject":               {Role: Write},
		"write T name=shop db=1 max-size=2GiB":   {Role: Write, Name: "shop", Prefix: "1/", MaxSize: 2 << 30},
		"read\tT\tprefix=config/web/  name=web":  {Role: Read, Name: "web", Prefix: "config/web/"},
		"Monitor T NAME='prometheus' # scrapes":  {Role: Monitor, Name: "prometheus"},
		`write T prefix="cache:" db=12`:          {Role: Write, Prefix: "12/cache:"},
		"write T prefix=jörg%20b/ max-size=10mb": {Role: Write, Prefix: "j%C3%B6rg%20b/", MaxSize: 10e6},
		"read T prefix=a%3ab%2A":                 {Role: Read, Prefix: "a:b%2A"},
		"read T prefix=100%":                     {Role: Read, Prefix: "100%25"},
	} {
		line = strings.Replace(line, "T", reader, 1)
		got := mustParse(t, line).Lookup(reader)
		if got.validity = nil; got != want {
			t.Errorf("%q: got %+v, want %+v", line, got, want)
		}
		if token := Extract(line); token != reader {
			t.Errorf("Extract(%q) = %q", line, token)
		}
	}
}

func TestInvalidAttributesAreRejectedWithoutQuotingThem(t *testing.T) {
	for line, want := range map[string]string{
		"write T database=1":                "optionally by name=NAME",
		"write T db = 1":                    "optionally by name=NAME",
		"write T max-size=2 GiB":            "optionally by name=NAME",
		"write name=shop T":                 "followed by a token",
		"write name=the-shop-frontend db=1": "followed by a token",
		"write T evict=lru":                 "must be true, volatile or false",
		"write T db=1 evict":                "evict=true",
		"read T evict=true":                 "applies only to the write role",
		"write T bulk-delete=no":            "must be deny or allow",
		"admin T bulk-delete=deny":          "applies only to the write role",
		"write T db=1 db=2":                 "more than one db",
		"write T db=01":                     "from 0 to 9999",
		"write T db=10000":                  "from 0 to 9999",
		"write T db=T":                      "from 0 to 9999",
		"write T name=":                     "name must be",
		"write T name=T!":                   "name must be",
		"write T name=T":                    "name must not contain",
		"write T prefix=":                   "prefix is empty",
		"write T prefix=shop:*":             "not a pattern",
		"write T prefix=/shop/":             "start of a key",
		"write T prefix=-/lost/":            "start of a key",
		"write T prefix=a/../":              "start of a key",
		"write T max-size=0":                "max-size must be a positive size",
		"read T max-size=1GiB":              "only to the write role",
		"admin T db=1":                      "only to the read and write roles",
		"monitor T prefix=a":                "only to the read and write roles",
	} {
		_, err := Parse([]byte(strings.ReplaceAll(line, "T", reader)))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.HasPrefix(err.Error(), "line 1 ") || strings.Contains(err.Error(), reader) {
			t.Errorf("%q: got %v, want an error with %q and without the token", line, err, want)
		}
	}
}

func TestTheDatabaseOfAScope(t *testing.T) {
	for prefix, want := range map[string]int{"": 0, "1": 0, "1/": 1, "10/a": 10, "9999/": 9999, "10000/": 0, "01/": 0, "0/": 0, "a/1/": 0} {
		if got := (Grant{Prefix: prefix}).Database(); got != want {
			t.Errorf("%q: got database %d, want %d", prefix, got, want)
		}
	}
}

func TestReplaceRevokesTokensWhosePermissionsChange(t *testing.T) {
	for next, want := range map[string]bool{
		"write T db=1 name=new max-size=1GiB": false, "write T db=10": true, "write T": true, "read T db=1": true, "write " + admin + " db=1": true,
	} {
		synctest.Test(t, func(t *testing.T) {
			first, second := mustParse(t, "write "+reader+" db=1"), mustParse(t, "write "+reader+" db=1")
			revoked := make(chan struct{}, 1)
			defer first.Lookup(reader).OnRevoke(func() { revoked <- struct{}{} })()
			publish := func(*Set) {
				synctest.Wait()
				if len(revoked) > 0 {
					t.Errorf("%q: the token was revoked before the new set was published", next)
				}
			}
			second.Replace(first, publish)
			mustParse(t, strings.Replace(next, "T", reader, 1)).Replace(second, publish)
			synctest.Wait()
			if got := len(revoked) == 1; got != want {
				t.Errorf("%q: revoked = %t, want %t", next, got, want)
			}
		})
	}
}

func TestEditsKeepTheFileAndItsComments(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, []byte("\uFEFF# operators\r\n\r\nadmin "+admin+"\r\nread "+reader+" # old"), 0o700); err != nil {
		t.Fatal(err)
	}
	before, _ := os.Stat(path)
	added, created, err := Add(path, Grant{Role: Write, Name: "shop", Prefix: "1/a%20", MaxSize: 1000})
	if err != nil || created {
		t.Fatal(created, err)
	}
	if err := Remove(path, func(entries []Entry) (int, error) { return entries[1].Line, nil }); err != nil {
		t.Fatal(err)
	}
	want := "# operators\n\nadmin " + admin + "\nwrite " + added + " name=shop db=1 prefix=a%20 max-size=1kB\n"
	if got, _ := os.ReadFile(path); string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if after, _ := os.Stat(path); !os.SameFile(before, after) || after.Mode() != before.Mode() {
		t.Errorf("the file was replaced, so it may have another owner or mode")
	}
}

func TestConcurrentAddsLoseNoTokenAndStopAtTheLimit(t *testing.T) {
	if os.PathSeparator != '/' {
		t.Skip("files are locked only on Unix")
	}
	path := filepath.Join(t.TempDir(), "tokens")
	var text []byte
	for i := range MaxTokens - 8 {
		text = fmt.Appendf(text, "read %s%d\n", reader, i)
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	var adding sync.WaitGroup
	for range 8 {
		adding.Go(func() {
			if _, _, err := Add(path, Grant{Role: Read}); err != nil {
				t.Error(err)
			}
		})
	}
	adding.Wait()
	if _, _, err := Add(path, Grant{Role: Read}); err == nil || !strings.Contains(err.Error(), "the limit is 100") {
		t.Errorf("got %v, want an error about the limit", err)
	}
	if entries, err := List(path); len(entries) != MaxTokens {
		t.Errorf("got %d tokens, %v", len(entries), err)
	}
}

// FuzzAttributes checks that every grant is written in a form that parses to the same grant.
func FuzzAttributes(f *testing.F) {
	for _, seed := range []string{"name=shop db=1 max-size=2GiB", "prefix=1/%2541*a", "db=3 prefix='%22a%22'", "prefix=7//", "prefix=a%2"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, attributes string) {
		_, grant, err := parseLine("write " + reader + " " + attributes)
		if err != nil {
			return
		}
		line := "write " + reader + " " + strings.Join(grant.Attributes(), " ")
		if _, again, err := parseLine(line); err != nil || again != grant {
			t.Errorf("%q is %+v, but %q is %+v, %v", attributes, grant, line, again, err)
		}
	})
}
