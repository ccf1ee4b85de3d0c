package redisimport

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseURL(t *testing.T) {
	for text, want := range map[string]string{
		"redis://host":                 "redis://host:6379/0  ",
		" REDIS://host:7000/3/\r\n":    "redis://host:7000/3  ",
		"valkeys://[::1]?db=2":         "rediss://[::1]:6379/2  ",
		"redis:///1":                   "redis://127.0.0.1:6379/1  ",
		"redis://:secret@host":         "redis://host:6379/0  secret",
		"redis://secret@host":          "redis://host:6379/0  secret",
		"rediss://ann:a%40b+c@host/1":  "rediss://host:6379/1 ann a@b+c",
		"redis://ann:a@b/c:#?%@host/1": "redis://host:6379/1 ann a@b/c:#?%",
		"redis://ann:@host":            "redis://host:6379/0 ann ",
	} {
		e, err := ParseURL(text)
		if got := fmt.Sprint(e, " ", e.User, " ", e.Password); got != want || err != nil || !LooksLikeURL(text) {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestInvalidURLsAreNotQuoted(t *testing.T) {
	for text, want := range map[string]string{
		"reds://:secret@host":               "must start with redis://",
		"ann:secret@host:6379":              "must start with redis://",
		"redis:/:secret@host":               "must start with redis://",
		`"redis://:secret@host"`:            "must start with redis://",
		"redis://ann:secret":                "invalid host or port",
		"redis://:secret:host:6379":         "invalid host or port",
		"redis://:secret@host:70000":        "from 1 to 65535",
		"redis://host/secret":               "must be a number",
		"redis://host/-1":                   "must be a number",
		"redis://host?password=a@secret":    "password parameter",
		"redis://:secret@host/0?ssl=secret": "unsupported parameters",
	} {
		if _, err := ParseURL(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") || !LooksLikeURL(text) {
			t.Errorf("%q: got %v, want %q without the password", text, err, want)
		}
	}
}

func FuzzParseURL(f *testing.F) {
	f.Add("a@b/c", "host:1/2")
	f.Add("%zz#", "[::1]?db=1")
	f.Fuzz(func(t *testing.T, password, rest string) {
		const marker = "Zq7marker"
		if strings.Contains(rest, marker) {
			return
		}
		e, err := ParseURL("redis://ann:" + password + marker + "@" + rest)
		if printed := fmt.Sprint(e, err); strings.Contains(printed, marker) {
			t.Fatalf("got %s, which contains the password", printed)
		}
	})
}
