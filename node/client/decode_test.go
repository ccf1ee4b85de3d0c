package client

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

const (
	textKey = `{"key":"a%20b","name":"a b","etag":"\"1.0.1.1\"","size":4,"written":"2026-01-02T03:04:05.678Z",` +
		`"ends":"2027-01-02T03:04:05Z","type":"a/b","value":"\"\n\u00e9","long_key":"long"}`
	binaryKey = `{"key":"b","etag":"\"1.0.1.2\"","size":2,"type":"c/d","base64":"AP8="}`
	usualPage = `{"keys":[` + textKey + `,` + binaryKey + `,{"key":"c","value":""},{"key":"d"}],"folders":["e/"],"next":"e/"}` + "\n"
)

func TestKeyDecoderUsesTheFastPathForUsualResponses(t *testing.T) {
	var d keyDecoder
	if _, ok := d.decodePage([]byte(usualPage)); !ok {
		t.Error("a page needs the slow path")
	}
	for _, data := range []string{textKey, binaryKey} {
		if _, ok := d.decodeChange([]byte(data)); !ok {
			t.Errorf("%s needs the slow path", data)
		}
	}
}

// The client must accept exactly what encoding/json does, with the same result.
func FuzzDecodeKeys(f *testing.F) {
	for _, key := range []string{
		textKey, binaryKey, "{}", "null", "", `{"KEY":"a"}`, `{"k\u0065y":"a","key":"b"}`, `{"key":null}`, `{"key":1}`,
		`{"future":[1]}`, `{"size":1.0}`, `{"size":"1"}`, `{"value":"a","base64":"AA=="}`, `{"base64":"AA==","value":"a"}`,
		`{"base64":""}`, `{"base64":"A\nA=="}`, `{"base64":"A"}`, `{"value":"\ud800"}`, "{\"value\":\"\xff\"}",
		`{"value":"a","type":"b"}`, `{"written":"2026-01-02T3:04:05+01:00"}`, `{"written":"2026-01-02T03:04:05\u005a"}`,
		`{"event":"complete"}`, `{"key":"a"} x`, `{"key":"a"`, `{"key":"a",}`,
	} {
		f.Add([]byte(key))
		f.Add([]byte(`{"keys":[` + key + `]}`))
	}
	for _, page := range []string{usualPage, usualPage + "{}", `{"keys":[{"key":"a"}],"keys":[{"size":1}]}`, `{"keys":[]}`} {
		f.Add([]byte(page))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var list pageResponse
		wantErr := json.Unmarshal(data, &list)
		page, err := decodePage(data)
		if want := list.toPage(); (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(page, want) {
			t.Errorf("got the page %+v and %v, want %+v and %v", page, err, want, wantErr)
		}
		var sent eventResponse
		wantErr = json.Unmarshal(data, &sent)
		sent.Event.Value = sent.Content.Value()
		e, err := new(watcher).decodeEvent(data)
		if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(e, sent.Event) {
			t.Errorf("got the event %+v and %v, want %+v and %v", e, err, sent.Event, wantErr)
		}
	})
}

func BenchmarkDecodePage(b *testing.B) {
	key := strings.Replace(textKey, `\"\n\u00e9`, strings.Repeat("v", 256), 1)
	body := []byte(`{"keys":[` + strings.Repeat(key+",", MaxPage-1) + key + `],"next":""}`)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := decodePage(body); err != nil {
			b.Fatal(err)
		}
	}
}
