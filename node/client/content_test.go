package client_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/client"
)

// Any bytes survive a JSON round trip, and readable values are encoded as text.
func TestContentKeepsEveryByte(t *testing.T) {
	for data, want := range map[string]string{
		"":            `{"type":"a/b","value":""}`,
		"\"\t\r\n\\":  `{"type":"a/b","value":"\"\t\r\n\\"}`,
		"\x1b[1mbold": `{"type":"a/b","value":"\u001b[1mbold"}`,
		"\xff":        `{"type":"a/b","base64":"/w=="}`,
		"a\x00b":      `{"type":"a/b","base64":"YQBi"}`,
	} {
		got, err := json.Marshal(client.ContentOf(&client.Value{Data: []byte(data), ContentType: "a/b"}))
		if err != nil || string(got) != want {
			t.Errorf("%q: got %s, %v, want %s", data, got, err, want)
		}
	}
	if got, _ := json.Marshal(client.ContentOf(nil)); string(got) != "{}" { // the error is always nil
		t.Errorf("no value: got %s", got)
	}
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.SliceOf(rapid.Byte()).Draw(t, "data")
		if rapid.Bool().Draw(t, "text") {
			want = []byte(strings.ToValidUTF8(string(want), "ü\u2028"))
		}
		text, err := json.Marshal(client.ContentOf(&client.Value{Data: want, ContentType: "a/b"}))
		if err != nil {
			t.Fatal(err)
		}
		if len(text) > 3*len(want)+30 {
			t.Fatalf("%q takes %d bytes: %s", want, len(text), text)
		}
		var c client.Content
		if err := json.Unmarshal(text, &c); err != nil {
			t.Fatal(err)
		}
		if got := c.Value(); got == nil || !bytes.Equal(got.Data, want) || got.ContentType != "a/b" {
			t.Fatalf("%q came back as %v, by %s", want, got, text)
		}
	})
}
