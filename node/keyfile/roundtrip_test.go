package keyfile_test

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/keyfile"
)

// record is what a round trip must reproduce of a key.
type record struct {
	Value, Type string
	Ends        time.Time
}

func drawRecords(t *rapid.T) map[string]record {
	text := rapid.OneOf(
		rapid.StringMatching(`[a-c_]{1,3}`),
		rapid.StringMatching(`/{1,2}[a/]{0,3}`),
		rapid.StringMatching(`(key|value|%20|[-/.'"=+@,;#$\\ \t\r\n\x00\x01\x1a\x{A0}\x{FEFF}é]){0,5}`),
		rapid.Map(rapid.SliceOfN(rapid.Byte(), 0, 8), func(b []byte) string { return string(b) }),
	)
	types := []string{web.PlainText, web.PlainText, "application/octet-stream", `text/csv; a="b c"`, collection.Hash.ContentType(), collection.SortedSet.ContentType()}
	return rapid.MapOfN(text, rapid.Custom(func(t *rapid.T) record {
		r := record{Value: text.Draw(t, "value"), Type: rapid.SampledFrom(types).Draw(t, "type")}
		if rapid.Bool().Draw(t, "expires") {
			r.Ends = time.UnixMilli(rapid.Int64Range(1<<41, 1<<42).Draw(t, "ends")).UTC()
		}
		return r
	}), 0, 8).Draw(t, "records")
}

// Each key either comes back unchanged, or is rejected by the writer, or differs in a way that the
// writer has counted as a loss. JSON rejects and loses nothing.
func TestExportThenImportReproducesOrReportsEverything(t *testing.T) {
	for _, name := range keyfile.Formats {
		format := keyfile.Format(name)
		t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
			var file bytes.Buffer
			w := keyfile.NewWriter(&file, format)
			written := make(map[string]record)
			records := drawRecords(t)
			for _, name := range slices.Sorted(maps.Keys(records)) {
				r := records[name]
				err := w.Write(keyfile.Entry{Key: name, KeepSlash: true, Value: []byte(r.Value), Type: r.Type, ExpiresAt: r.Ends})
				if err == nil {
					written[name] = r
				} else if format == keyfile.Lines || format == keyfile.Etcd {
					t.Fatalf("write %q: %v", name, err)
				}
			}
			if err := w.Close(); err != nil {
				t.Fatal(err)
			}
			want, wantLosses := expectImport(written, format)
			if diff := cmp.Diff(wantLosses, w.Losses()); diff != "" {
				t.Fatalf("losses (-want +got):\n%s", diff)
			}
			got := readRecords(t, file.Bytes(), format)
			if format == keyfile.Env {
				want, got = withoutRenamed(t, want, got)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Fatalf("records (-want +got):\n%s\n%s", diff, file.Bytes())
			}
		}))
	}
}

var variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// expectImport returns what the manual promises for a format.
func expectImport(written map[string]record, format keyfile.Format) (want map[string]record, lost keyfile.Losses) {
	if format == keyfile.Lines {
		return written, lost
	}
	count := func(n *int, isLost bool) {
		if isLost {
			*n++
		}
	}
	want = make(map[string]record)
	for name, r := range written {
		isCollection := strings.Contains(r.Type, "redis=")
		isFolder := format == keyfile.Consul && r.Value == "" && strings.HasSuffix(name, "/")
		count(&lost.TTLs, !r.Ends.IsZero())
		count(&lost.Collections, isCollection)
		count(&lost.ContentTypes, !isCollection && r.Type != web.PlainText)
		count(&lost.Names, format == keyfile.Env && !variableName.MatchString(name))
		if count(&lost.Folders, isFolder); !isFolder {
			want[name] = record{Value: r.Value}
		}
	}
	return want, lost
}

func readRecords(t *rapid.T, text []byte, format keyfile.Format) map[string]record {
	r, err := keyfile.NewReader(text, format)
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	records := make(map[string]record)
	for e, err := range r.Entries() {
		if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		if !e.Folder {
			records[e.Name()] = record{string(e.Value), e.Type, e.ExpiresAt}
		}
	}
	if notes := r.Notes(); notes != nil {
		t.Fatalf("got the notes %v for\n%s", notes, text)
	}
	return records
}

// withoutRenamed checks that the keys that are not variable names have come back with their values
// under other names, and returns the remaining records.
func withoutRenamed(t *rapid.T, want, got map[string]record) (_, _ map[string]record) {
	var wantValues, gotValues []string
	for name, r := range got {
		if _, found := want[name]; !found {
			gotValues = append(gotValues, r.Value)
			delete(got, name)
		}
	}
	for name, r := range want {
		if !variableName.MatchString(name) {
			wantValues = append(wantValues, r.Value)
			delete(want, name)
		}
	}
	slices.Sort(wantValues)
	if slices.Sort(gotValues); !slices.Equal(wantValues, gotValues) {
		t.Fatalf("got the renamed values %q, want %q", gotValues, wantValues)
	}
	return want, got
}

func TestTableRejectsASlashThatItCanNoLongerMark(t *testing.T) {
	w := keyfile.NewWriter(io.Discard, keyfile.Table)
	for i := range 1000 {
		if err := w.Write(keyfile.Entry{Key: fmt.Sprint(i)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Write(keyfile.Entry{Key: "/a", KeepSlash: true}); err == nil {
		t.Error("got no error, although an import would rename the key")
	}
}
