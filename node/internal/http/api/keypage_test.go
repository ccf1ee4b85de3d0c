package api

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// The output of the hand-written encoder must round-trip through encoding/json.
func TestPagesAreJSON(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := KeyPage{Keys: []ListedKey{}, Next: rapid.StringMatching(`([A-Za-z0-9._~:@/-]|%[0-9A-F]{2}){0,20}`).Draw(t, "next")}
		p := newPageWriter()
		for range rapid.IntRange(0, 3).Draw(t, "keys") {
			e := replication.Entry{Key: rapid.StringMatching(`([A-Za-z0-9._~:@/-]|%[0-9A-F]{2}){1,20}`).Draw(t, "key"), Meta: replication.Meta{
				Version: version.Version{
					Timestamp: version.Timestamp{Wall: rapid.Int64Range(0, version.MaxWall).Draw(t, "wall"), Logical: 7},
					Dot:       version.Dot{Origin: 1, Counter: rapid.Uint64().Draw(t, "counter")},
				},
				Size: rapid.Int64Min(0).Draw(t, "size"), Ends: rapid.Int64Range(0, version.MaxWall/1_000_000).Draw(t, "ends"),
			}}
			var value *client.Value
			if rapid.Bool().Draw(t, "with value") {
				value = &client.Value{Data: rapid.SliceOf(rapid.Byte()).Draw(t, "value"), ContentType: rapid.StringMatching(`[ -~]*`).Draw(t, "type")}
			}
			k := client.Key{Key: e.Key, ETag: formatETag(e.Version), Size: e.Size, Written: time.UnixMilli(e.Version.Wall / 1e6).UTC()}
			if e.Ends != 0 {
				k.Ends = time.UnixMilli(e.Ends).UTC()
			}
			p.addKey(e, value)
			want.Keys = append(want.Keys, ListedKey{k, nameOf(e.Key), client.ContentOf(value)})
		}
		if rapid.Bool().Draw(t, "with folders") {
			want.Folders = rapid.SliceOfN(rapid.StringMatching(`[a-z%~]{1,5}/`), 1, 3).Draw(t, "folders")
		}
		var got KeyPage
		text := p.finish(want.Folders, want.Next)
		if err := json.Unmarshal(text, &got); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("%s (-want +got):\n%s", text, diff)
		}
	})
}

func FuzzAddEvent(f *testing.F) {
	f.Add("a/b", "text/plain", []byte("<a & \"b\">\n\u2028\u2029\x7f\u00e9"))
	f.Add("a%20%22b%E2%80%A8", "a/b; c=\"d\"", []byte{0xff, 0})
	f.Add("a", "", []byte{})
	for c := range 256 {
		for _, at := range []int{0, 7, 8, 17} {
			data := []byte("0123456789abcdefgh")
			data[at] = byte(c)
			f.Add("a", "a/b", data)
		}
	}
	f.Fuzz(func(t *testing.T, key, contentType string, data []byte) {
		if replication.ValidKey(key) != nil || !wire.IsPrintable(contentType) {
			return
		}
		value := &client.Value{Data: data, ContentType: contentType}
		var got, want web.EventText
		addEvent(&got, replication.KeyVersion{Key: key, Version: someVersion(1)}, value, "7")
		want.AddEvent("put", "7", struct {
			event
			client.Content
		}{event{client.Event{Key: key, ETag: formatETag(someVersion(1))}, nameOf(key)}, client.ContentOf(value)})
		if string(got) != string(want) {
			t.Errorf("got %q, want what encoding/json writes: %q", got, want)
		}
	})
}

func BenchmarkPage(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		p := newPageWriter()
		for n := range uint64(1000) {
			p.addKey(replication.Entry{Key: "somekeyofalist", Meta: replication.Meta{Version: someVersion(n), Size: 256}}, nil)
		}
		p.finish(nil, "")
	}
}
