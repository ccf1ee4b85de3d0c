package keyfile

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

const listStart = `{"key":"9/l","type":"application/json; redis=list","value":"[`

func TestASpoolKeepsLargeCollectionsOutOfMemory(t *testing.T) {
	const element = `\"é,\u003c\ud83d\ude00\\\"\"`
	const count = 2*longLine/len(element) + 1
	line := listStart + strings.Repeat(element+",", count-1) + element + `]"}`
	var spool Spool
	defer spool.Close()
	r, err := spool.Load(strings.NewReader("\ufeff"+line+`{"key":"a","value":"1"}`+"\r\n\r\n"+line), "", 1000)
	if err != nil {
		t.Fatal(err)
	}
	got := 0
	for e, err := range r.Entries() {
		if err != nil || (e.Spooled == nil) != (e.Key == "a") {
			t.Fatalf("got %+v, %v", e, err)
		}
		if e.Spooled == nil {
			continue
		}
		if _, err := e.ReadMembers(func(m []string) error {
			if m[0] == `é,<😀"` {
				got++
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	if got != 2*count {
		t.Errorf("got %d intact elements, want %d", got, 2*count)
	}
	spool.Close()
	if _, err := os.Stat(spool.file.Name()); err == nil {
		t.Error("the temporary file still exists")
	}
}

func TestAStringIsSplitBetweenCharacters(t *testing.T) {
	for _, character := range []string{"é", "😀", `\"`, `\\`, `\u003c`, `\ud83d\ude00`} {
		for n := 1; n <= len(character); n++ {
			if got, isClosed := splitString([]byte("ab" + character[:n])); got != 2 || isClosed {
				t.Errorf("%q: got %d and %t, want 2 and false", character[:n], got, isClosed)
			}
		}
	}
}

func TestASpoolRejectsInvalidAndOversizedFiles(t *testing.T) {
	long := listStart + strings.Repeat(" ", longLine)
	for name, row := range map[string]struct {
		text string
		want error
	}{
		"truncated":              {long, ErrFormat},
		"invalid escape":         {long + `\x]"}`, ErrFormat},
		"invalid UTF-8":          {long + "\xff" + `]"}`, ErrFormat},
		"nested, so not spooled": {`{"key":"a","value":` + "\n" + long + `]"}}`, client.ErrTooLarge},
	} {
		var spool Spool
		if _, err := spool.Load(strings.NewReader(row.text), "", 1000); !errors.Is(err, row.want) {
			t.Errorf("%s: got %v, want %v", name, err, row.want)
		}
		spool.Close()
	}
}
