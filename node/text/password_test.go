package text

import "testing"

func TestHidePassword(t *testing.T) {
	for address, want := range map[string]string{
		"redis://:secret@host:6379/0":    "redis://xxxxx@host:6379/0",
		"redis://secret@host":            "redis://xxxxx@host",
		"https://user:s/e#c@r?et@host":   "https://xxxxx@host",
		"user:secret@host:9000":          "xxxxx@host:9000",
		"http://host:1/?password=se@ret": "http://host:1/?password=xxxxx",
		"http://user:se?c=ret@host":      "http://user:xxxxx",
		"http://user:1sec":               "http://user:xxxxx",
		"ftp://host:21/path":             "ftp://host:21/path",
		"http://[::1]:9000":              "http://[::1]:9000",
		"host:port":                      "host:port",
	} {
		if got := HidePassword(address); got != want {
			t.Errorf("HidePassword(%q) = %q, want %q", address, got, want)
		}
	}
}
