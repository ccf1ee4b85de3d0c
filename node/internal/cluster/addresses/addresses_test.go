package addresses

import (
	"strings"
	"testing"
)

func TestSeedsAreWrittenInManyWays(t *testing.T) {
	for given, want := range map[string]string{
		"host":              "host:9000",
		"host:9001":         "host:9001",
		"http://host:9001":  "host:9001",
		"http://host:9001/": "host:9001",
		"http://host":       "host:9000",
		"127.0.0.1":         "127.0.0.1:9000",
		"[::1]:9001":        "[::1]:9001",
		"::1":               "[::1]:9000",
		"[fe80::1%eth0]:9":  "[fe80::1%eth0]:9",
	} {
		if got, err := Parse(given, 9000); err != nil || got != want {
			t.Errorf("%q: got %q, %v, want %q", given, got, err, want)
		}
	}
	for _, given := range []string{"", "host:", "host:0", "host:70000", "host:x", "ftp://host", "http://u:p@host", "http://host/x", "a b", "http://"} {
		if got, err := Parse(given, 9000); err == nil {
			t.Errorf("%q: got %q, want an error", given, got)
		}
	}
}

func FuzzParseSeed(f *testing.F) {
	for _, text := range []string{"a", "[::1]:1", "http://a:1/", "DNSSRV+_a._tcp.b.", "dnssrv+a:1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		seed, err := parseSeed(text, 9000)
		if err != nil || !strings.HasPrefix(seed, "dnssrv+") {
			return
		}
		if again, err := parseSeed(seed, 9000); err != nil || again != seed || strings.Contains(seed, ":") {
			t.Errorf("%q gives %q, which gives %q and %v", text, seed, again, err)
		}
	})
}
