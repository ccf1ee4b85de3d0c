package keyspace

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication"
)

// Stored data depends on this mapping. The hashes were computed with sha256sum.
func TestLongNamesKeepTheirKeys(t *testing.T) {
	d := new(Keyspace).Database(1, replication.LevelDefault)
	for name, want := range map[string]string{
		strings.Repeat("x", 253):            "1/" + strings.Repeat("x", 253),
		strings.Repeat("x", 254):            "1/" + strings.Repeat("x", 181) + "~sha256:75cd70a504667b2d176e7b07107b32dd93c87438ada907ea9385475bcf203236",
		strings.Repeat("語", 29):             "1/" + strings.Repeat("%E8%AA%9E", 20) + "~sha256:35019bfc09f2163ff19580cadd49acf54e0d4cc85dd675c770e8bd1f6c55ec67",
		"a" + strings.Repeat("ü", 50) + "b": "1/a" + strings.Repeat("%C3%BC", 30) + "~sha256:619a84bbed5f9613419f20c173dc1ae38a85535e66b892ea9bc93c293b19a588",
		"abcde" + strings.Repeat("語", 29):   "1/abcde" + strings.Repeat("%E8%AA%9E", 19) + "~sha256:d3eef8bba23dfa2160e7689b40720d01713bbeaad35db543b93e7f14fe4e619c",
	} {
		if got, err := d.Key([]byte(name)); got != want {
			t.Errorf("%.20s: got %s, %v; want %s", name, got, err, want)
		}
	}
}

func FuzzKey(f *testing.F) {
	for _, seed := range []string{"x", "/", "./", "-/", "\x01/", "語", "\x80", "%", "a b"} {
		f.Add(seed, uint16(300), uint16(0))
		f.Add(seed, uint16(70), uint16(MaxDatabase))
	}
	f.Fuzz(func(t *testing.T, part string, count, database uint16) {
		if len(part)*int(count) >= MaxName {
			return
		}
		name := strings.Repeat(part, int(count))
		d := new(Keyspace).Database(int(database)%(MaxDatabase+1), replication.LevelDefault)
		key, err := d.Key([]byte(name))
		if err != nil || replication.ValidKey(key) != nil || replication.IsInternalKey(key) {
			t.Fatalf("got %q, %v; want a valid client key", key, err)
		}
		if other, _ := d.Key([]byte(name + "x")); other == key {
			t.Errorf("two names have the key %s", key)
		}
		full, _ := d.nameOf(key)
		listed, isInDatabase := bytes.CutPrefix([]byte(full), []byte(d.prefix))
		if again, _ := d.Key(listed); again != key || !isInDatabase {
			t.Errorf("%s is listed as %q, whose key is %s", key, listed, again)
		}
		if utf8.ValidString(name) && !utf8.Valid(listed) {
			t.Errorf("the listed name %q is not UTF-8", listed)
		}
		if spelled, err := client.EncodeName(d.prefix + name); err == nil && spelled != key {
			t.Errorf("got %s, but HTTP uses %s", key, spelled)
		}
	})
}
