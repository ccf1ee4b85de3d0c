package redis

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
)

func readerOf(text string) *Reader { return NewReader(bufio.NewReader(strings.NewReader(text))) }

func TestReadStringsConsumesExactlyOneReply(t *testing.T) {
	for text, want := range map[string]string{
		"+OK\r\n":                              `["OK"] <nil>`,
		"$-1\r\n":                              `[] <nil>`,
		"*-1\r\n":                              `[] <nil>`,
		"*2\r\n$1\r\n0\r\n*1\r\n$0\r\n\r\n":    `["0" ""] <nil>`,
		"$6\r\nab\r\ncd\r\n":                   `["ab\r\n"] <nil>`,
		"*3\r\n:1\r\n-ERR one\r\n-ERR two\r\n": `[] ERR one`,

		"*3\r\n" + strings.Repeat("$3\r\nabc\r\n", 3): `[] the reply is too large`,
	} {
		in := readerOf(text + "+next\r\n")
		items, err := in.ReadStrings(Limit{Item: 4, Total: 10})
		next, _ := in.ReadStrings(connLimit)
		if got := fmt.Sprintf("%q %v", items, err); got != want || len(next) != 1 || next[0] != "next" {
			t.Errorf("%q: got %s and then %q, want %s and then the next reply", text, got, next, want)
		}
	}
}

// repeatReader repeats a text forever.
type repeatReader struct {
	text string
	at   int
}

func (r *repeatReader) Read(p []byte) (int, error) {
	n := copy(p, r.text[r.at:])
	r.at = (r.at + n) % len(r.text)
	return n, nil
}

func TestHugeRepliesAreDiscardedInBoundedMemory(t *testing.T) {
	const limit = 1 << 20
	hugeString := io.MultiReader(
		strings.NewReader("$200000000\r\n"),
		io.LimitReader(&repeatReader{text: strings.Repeat("x", 4096)}, 200_000_000),
		strings.NewReader("\r\n"))
	hugeArray := io.MultiReader(
		strings.NewReader("*2000\r\n"),
		&repeatReader{text: "$100000\r\n" + strings.Repeat("x", 100_000) + "\r\n"})
	for name, source := range map[string]io.Reader{"string": hugeString, "array": hugeArray} {
		in := NewReader(bufio.NewReader(source))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := in.ReadStrings(Limit{Item: limit, Total: limit})
		runtime.ReadMemStats(&after)
		allocated := after.TotalAlloc - before.TotalAlloc
		if !errors.Is(err, ErrTooLarge) || allocated > 4*limit {
			t.Errorf("%s: got %v after allocating %d bytes", name, err, allocated)
		}
	}
}

// FuzzWalk checks that no input makes the reader exceed its limits, and that the limits do not
// affect where a reply ends.
func FuzzWalk(f *testing.F) {
	for _, text := range []string{
		"*2\r\n$1\r\na\r\n:1\r\n", "*3\r\n$-1\r\n-ERR\r\n+OK\r\n+next\r\n", "$9\r\n123456789\r\n",
		"$4294967295\r\n", "*4294967295\r\n*9\r\n", "HTTP/1.1 400\r\n",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		unread := func(limit Limit) string {
			in := readerOf(text)
			total := int64(0)
			_ = in.Walk(limit, func(e Element) error { // most inputs are invalid
				if e.Kind != Array {
					total += int64(len(e.Text)) + 1
				}
				if int64(len(e.Text)) > limit.Item || total > limit.Total {
					t.Fatalf("got %q and %d bytes in total, which exceeds %+v", e.Text, total, limit)
				}
				return nil
			})
			rest, _ := io.ReadAll(in.in) // reading a string cannot fail
			return string(rest)
		}
		small := unread(Limit{Item: 4, Total: 12})
		large := unread(Limit{Item: 1 << 16, Total: 1 << 20})
		if small != large {
			t.Fatalf("the unread input is %q with a small limit, but %q with a large one", small, large)
		}
	})
}
