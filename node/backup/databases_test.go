package backup

import (
	"bytes"
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication/seen"
)

func TestOnlyDatabasesNeedFormat3(t *testing.T) {
	for line, want := range map[string][]AtomicDatabase{
		"snakes-backup 2\n": nil,
		"snakes-backup 3\n": {{Number: 9, Redeliver: true, Holds: []Hold{{ID: 1, Key: "9/q", Elements: []byte("x")}}}},
	} {
		var file bytes.Buffer
		w, err := NewAtomicWriter(&file, Header{}, new(seen.Set), want)
		if err == nil {
			_, err = w.Close(new(seen.Set))
		}
		if err != nil || !strings.HasPrefix(file.String(), line) {
			t.Fatalf("got %.16q, %v, want %q", file.String(), err, line)
		}
		r, err := NewReader(&file)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.Next(); err != io.EOF || !reflect.DeepEqual(r.AtomicDatabases(), want) {
			t.Errorf("got %+v, %v, want %+v", r.AtomicDatabases(), err, want)
		}
	}
}

func FuzzDatabases(f *testing.F) {
	f.Add(`[{"number":9,"holds":[{"id":1,"key":"8/q"}]}]`)
	f.Add(`[{"number":10000}]`)
	f.Add(`[{"number":0,"holds":[{"id":1,"key":"0/q"}]}]`)
	f.Fuzz(func(t *testing.T, text string) {
		databases, _ := parseDatabases([]byte(text))
		for _, d := range databases {
			if d.Number < 0 || d.Number > token.MaxDatabase || len(d.Holds) > 0 && OwnerOf(d.Holds[0].Key) != d.Number {
				t.Errorf("accepted %+v", d)
			}
		}
	})
}
