package keyfile

import (
	"fmt"
	"strings"
	"testing"
)

func BenchmarkReadJSON(b *testing.B) {
	const keys = 20_000
	for name, format := range map[string]struct{ start, entry, separator, end string }{
		"lines": {"", `{"key":"app/%d","value":"a \"quoted\" value","type":"text/plain"}`, "\n", "\n"},
		"tree":  {`{"app":{"eu":{`, `"%d":{"host":"db.example.com","port":5432}`, ",\n", "}}}"},
	} {
		entries := make([]string, keys)
		for i := range entries {
			entries[i] = fmt.Sprintf(format.entry, i)
		}
		text := format.start + strings.Join(entries, format.separator) + format.end
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				r, err := NewReader([]byte(text), "")
				if err != nil {
					b.Fatal(err)
				}
				for _, err := range r.Entries() {
					if err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
