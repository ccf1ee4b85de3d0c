package redisimport

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
)

func TestReadReply(t *testing.T) {
	for text, want := range map[string]string{
		"+OK\r\n":                              `["OK"] <nil>`,
		"$-1\r\n":                              `[] <nil>`,
		"*-1\r\n":                              `[] <nil>`,
		"*2\r\n$1\r\n0\r\n*1\r\n$0\r\n\r\n":    `["0" ""] <nil>`,
		"$6\r\nab\r\ncd\r\n":                   `["ab\r\n"] <nil>`,
		"*3\r\n:1\r\n-ERR one\r\n-ERR two\r\n": `[] ERR one`,

		"*3\r\n" + strings.Repeat("$3\r\nabc\r\n", 3): `[] the reply is too large`,
	} {
		in := bufio.NewReader(strings.NewReader(text + "+next\r\n"))
		items, err := readReply(in, replyLimit{item: 4, total: 10})
		next, _ := readReply(in, smallReply)
		if got := fmt.Sprintf("%q %v", items, err); got != want || len(next) != 1 || next[0] != "next" {
			t.Errorf("%q: got %s and then %q, want %s and then the next reply", text, got, next, want)
		}
	}
}

// repeatReader repeats a text without end.
type repeatReader struct {
	text string
	at   int
}

func (r *repeatReader) Read(p []byte) (int, error) {
	n := copy(p, r.text[r.at:])
	r.at = (r.at + n) % len(r.text)
	return n, nil
}

// A key can grow after its size has been checked, and some sources do not allow MEMORY USAGE.
func TestHugeRepliesAreDiscardedInBoundedMemory(t *testing.T) {
	const limit = 1 << 20
	for header, element := range map[string]string{"$200000000\r\n": strings.Repeat("x", 4096), "*2000\r\n": "$100000\r\n" + strings.Repeat("x", 100_000) + "\r\n"} {
		in := bufio.NewReader(io.MultiReader(strings.NewReader(header), &repeatReader{text: element}))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := readReply(in, replyLimit{item: limit, total: limit})
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, errReplyTooLarge) || allocated > 4*limit {
			t.Errorf("%q: got %v after allocating %d bytes", header, err, allocated)
		}
	}
}

func FuzzReadReply(f *testing.F) {
	for _, text := range []string{"*2\r\n$1\r\na\r\n:1\r\n", "-ERR\r\n", "$4294967295\r\n", "*4294967295\r\n*9\r\n", "HTTP/1.1 400\r\n"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		items, err := readReply(bufio.NewReader(strings.NewReader(text)), replyLimit{item: 32, total: 32})
		if size := len(strings.Join(items, " ")); size > 32 || err != nil && items != nil {
			t.Fatalf("got %q, %v", items, err)
		}
	})
}
