package collection

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	_ "github.com/protocol7/snakes/test/support/seed"
)

func TestTypeOf(t *testing.T) {
	for contentType, want := range map[string]Type{
		"application/json; redis=hash":                Hash,
		"application/json;redis=set":                  Set,
		`Application/JSON ; Redis="ZSET"`:             SortedSet,
		"application/json; charset=utf-8; redis=list": List,
		"application/json; redis=hash; charset=UTF-8": Hash,
		"application/json; redis=hash;":               Hash,
		"application/json":                            String,
		"application/json; redis=stream":              String,
		"application/json-seq; redis=hash":            String,
		"text/plain; redis=hash":                      String,
		"":                                            String,
	} {
		if got := TypeOf(contentType); got != want {
			t.Errorf("%q: got %s, want %s", contentType, got, want)
		}
	}
}

func sameMembers(a, b []Member) bool {
	return slices.EqualFunc(a, b, func(a, b Member) bool {
		return bytes.Equal(a.Name, b.Name) && bytes.Equal(a.Value, b.Value) && math.Float64bits(a.Score) == math.Float64bits(b.Score)
	})
}

func checkRoundTrip(t interface{ Fatalf(string, ...any) }, typ Type, members []Member) {
	data := Encode(typ, members)
	decoded, err := Decode(typ, data)
	switch {
	case err != nil || !sameMembers(decoded, members):
		t.Fatalf("%s decodes to %v, %v; want %v", data, decoded, err, members)
	case !json.Valid(data):
		t.Fatalf("%s is not JSON", data)
	case len(members) > 0 && Size(typ, members...)+1 != int64(len(data)):
		t.Fatalf("the size of %s is %d", data, Size(typ, members...))
	case maxMembers(data) < len(members):
		t.Fatalf("%s has at most %d members", data, maxMembers(data))
	}
}

func TestAnyBytesAndScoresRoundTrip(t *testing.T) {
	text := rapid.OneOf(
		rapid.SliceOf(rapid.Byte()),
		rapid.Map(rapid.String(), func(s string) []byte { return []byte(s) }),
		rapid.SliceOfBytesMatching(`(base64:){0,2}(YQ==|[a",\\\n\x01]*)`),
	)
	score := rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{
		math.Inf(1), math.Inf(-1), math.Copysign(0, -1), math.MaxFloat64, math.SmallestNonzeroFloat64, 1 << 62, 1 << 63,
	}))
	rapid.Check(t, func(t *rapid.T) {
		typ := rapid.SampledFrom([]Type{Hash, Set, SortedSet, List}).Draw(t, "type")
		var members []Member
		for _, name := range rapid.SliceOfNDistinct(text, 0, 80, func(b []byte) string { return string(b) }).Draw(t, "names") {
			m := Member{Name: name}
			switch typ {
			case Hash:
				m.Value = text.Draw(t, "value")
			case SortedSet:
				m.Score = score.Draw(t, "score")
			}
			members = append(members, m)
		}
		if typ == SortedSet {
			slices.SortFunc(members, Compare)
		}
		checkRoundTrip(t, typ, members)
	})
}

func TestHandwrittenJSON(t *testing.T) {
	for _, c := range []struct {
		typ        Type
		data, want string // want is the canonical form, or a part of the error
	}{
		{Hash, "\ufeff {\r\n\t\"a\" : \"1\" ,\n \"b\": \"\"\n}\n", `{"a":"1","b":""}`},
		{Hash, `{"n":1.50,"m":-3,"z":0,"ok":true}`, `{"n":"1.50","m":"-3","z":"0","ok":"true"}`},
		{Hash, `{"a":"1","b":"2","\u0061":"3"}`, `{"a":"3","b":"2"}`},
		{Hash, `{ }`, `{}`},
		{Set, `["a",1,"1","base64:YQ=="]`, `["a","1"]`},
		{List, `["a","a","\ud83d\ude00\/\u00e9\n"]`, `["a","a","😀/é\n"]`},
		{List, `["base64:/w==","base64:YmFzZTY0Og=="]`, `["base64:/w==","base64:YmFzZTY0Og=="]`},
		{SortedSet, `{"c":"+inf","b":1e0,"a":"1","d":9,"d":-0.5}`, `{"d":-0.5,"a":1,"b":1,"c":"inf"}`},
		{Hash, ``, `at byte 1: expected '{'`},
		{Hash, `["a"]`, `at byte 1: expected '{'`},
		{Hash, `{"a":"1",}`, `at byte 10: expected a name in double quotes`},
		{Hash, `{'a':'1'}`, `expected a name in double quotes`},
		{Hash, `{"a":null}`, `at byte 6: expected a string or a number`},
		{Hash, `{"a":{"b":1}}`, `cannot be nested`},
		{Hash, `{"a":"1"} x`, `unexpected text after the end`},
		{Hash, "\xff\xfe{\x00}\x00", `UTF-16`},
		{List, `["a" "b"]`, `expected ',' or ']'`},
		{List, `["a`, `no closing quote`},
		{List, `["a\`, `no closing quote`},
		{List, `[01]`, `expected a string or a number`},
		{List, "[\"caf\xe9\"]", `not valid UTF-8`},
		{List, "[\"a\nb\"]", `line break`},
		{List, `["C:\dir"]`, `invalid escape sequence`},
		{List, `["\ud83d"]`, `invalid escape sequence`},
		{List, `["base64:?"]`, `padded Base64`},
		{SortedSet, `{"a": "nan"}`, `at byte 7: a score must be`},
		{SortedSet, `{"a":1e999}`, `a score must be`},
	} {
		members, err := Decode(c.typ, []byte(c.data))
		if got := string(Encode(c.typ, members)); err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %q: got %s, %v; want %s", c.typ, c.data, got, err, c.want)
		}
	}
}

func TestMaxMembersIgnoresCommasInStrings(t *testing.T) {
	data := fmt.Appendf(nil, `["\"%s", "b"]`, strings.Repeat(",", 1000))
	if got := maxMembers(data); got != 2 {
		t.Errorf("got %d, want 2", got)
	}
}

func TestScores(t *testing.T) {
	for text, want := range map[string]string{
		"1": "1", "+1.50": "1.5", "-0": "-0", "0e5": "0", ".1": "0.1", "1e15": "1000000000000000", "1e30": "1e+30",
		"1.5e-9": "1.5e-9", "1700000000.123456": "1700000000.123456", "-Infinity": "-inf", "5e-324": "5e-324",
		"nan": "", "": "", " 1": "", "1 ": "", "1e999": "", "1e-999": "", "1_0": "",
	} {
		got := ""
		if score, ok := ParseScore([]byte(text)); ok {
			got = string(AppendScore(nil, score))
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// FuzzDecode checks that Decode accepts only JSON, and that its result survives another round trip.
func FuzzDecode(f *testing.F) {
	f.Add(uint8(0), []byte(`{"a":"\u00e9\"","b":1}`))
	f.Add(uint8(1), []byte(` ["base64:/w==", true]`))
	f.Add(uint8(2), []byte(`{"a":"inf","b":-1.5e3}`))
	f.Add(uint8(3), []byte(`["\ud83d\ude00"]`))
	f.Fuzz(func(t *testing.T, n uint8, data []byte) {
		typ := Hash + Type(n%4)
		members, err := Decode(typ, data)
		if err != nil {
			return
		}
		if !json.Valid(bytes.TrimPrefix(data, []byte("\ufeff"))) {
			t.Fatalf("accepted %q", data)
		}
		checkRoundTrip(t, typ, members)
	})
}

func TestPlainLengthStopsAtEverySpecialByte(t *testing.T) {
	for c := range 256 {
		for at := range 17 {
			text, want := bytes.Repeat([]byte("a"), 17), at
			if text[at] = byte(c); isPlain[c] {
				want = len(text)
			}
			if got := plainLength(text); got != want {
				t.Fatalf("%q: got %d, want %d", text, got, want)
			}
		}
	}
}

func BenchmarkHash(b *testing.B) {
	members := make([]Member, 10_000)
	for i := range members {
		members[i] = Member{Name: fmt.Append(nil, "field", i), Value: []byte("0123456789")}
	}
	data := Encode(Hash, members)
	for name, run := range map[string]func(){
		"decode": func() { _, _ = Decode(Hash, data) }, // the data is valid
		"size":   func() { Size(Hash, members...) },
		"encode": func() { Encode(Hash, members) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				run()
			}
		})
	}
}
