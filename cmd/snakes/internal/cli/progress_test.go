package cli

import (
	"bytes"
	"strings"
	"testing"
)

func TestBarShowsHowFarItIsInLessThanALine(t *testing.T) {
	for done, want := range map[float64]string{
		-1:   "put       0 % [........................................]     12345/s",
		0.5:  "put      50 % [####################....................]     12345/s",
		0.99: "put      99 % [#######################################.]     12345/s",
		7:    "put     100 % [########################################]     12345/s",
	} {
		if got := formatBar("put", done, 12345); got != want || len(got) >= 80 {
			t.Errorf("%v:\ngot  %q\nwant %q", done, got, want)
		}
	}
}

func TestProgressIsForTerminalsOnly(t *testing.T) {
	var out bytes.Buffer
	p := NewProgress(&out, "put")
	p.ShowShare(0.5, 1)
	p.Clear()
	if out.Len() > 0 {
		t.Errorf("got %q, want nothing", out.String())
	}
	p = &Progress{out: &out, name: "put"}
	p.ShowShare(0.5, 1)
	p.ShowShare(0.6, 1)
	p.Clear()
	if got := out.String(); strings.Count(got, "put") != 1 || !strings.HasSuffix(got, "\r\x1b[K") {
		t.Errorf("got %q, want one line that is cleared", got)
	}
}
