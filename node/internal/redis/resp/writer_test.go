package resp

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestRepliesAreEncodedForEachProtocolVersion(t *testing.T) {
	text := func(kind Kind, text string) Reply { return Reply{Kind: kind, Text: []byte(text)} }
	for _, row := range []struct {
		reply      Reply
		two, three string
	}{
		{OK, "+OK|", "+OK|"},
		{Errorf("ERR no"), "-ERR no|", "-ERR no|"},
		{Errorf("ERR unknown command '%s'", "a\r\n+OK\nb"), "-ERR unknown command 'a  +OK b'|", "-ERR unknown command 'a  +OK b'|"},
		{text(Status, "a\nb"), "+a b|", "+a b|"},
		{Number(-5), ":-5|", ":-5|"},
		{Value([]byte("a\r\n")), "$3|a||", "$3|a||"},
		{Value(nil), "$0||", "$0||"},
		{Reply{Kind: Null}, "$-1|", "_|"},
		{Reply{Kind: NullArray}, "*-1|", "_|"},
		{List(Number(1), List()), "*2|:1|*0|", "*2|:1|*0|"},
		{Reply{Kind: Map, Items: []Reply{Number(1), Number(2)}}, "*2|:1|:2|", "%1|:1|:2|"},
		{Reply{Kind: Set, Items: []Reply{Number(1), Number(2)}}, "*2|:1|:2|", "~2|:1|:2|"},
		{Reply{Kind: Pairs, Items: []Reply{OK, Number(1), OK, Number(2)}}, "*4|+OK|:1|+OK|:2|", "*2|*2|+OK|:1|*2|+OK|:2|"},
		{Reply{Kind: NestedMap, Items: []Reply{OK, Number(1)}}, "*1|*2|+OK|:1|", "%1|+OK|:1|"},
		{text(Double, "1.5"), "$3|1.5|", ",1.5|"},
		{text(BigNumber, "123"), "$3|123|", "(123|"},
		{Reply{Kind: Boolean, Integer: 1}, ":1|", "#t|"},
		{Reply{Kind: Boolean}, ":0|", "#f|"},
		{text(Verbatim, "info"), "$4|info|", "=8|txt:info|"},
	} {
		for version, want := range map[int]string{2: row.two, 3: row.three} {
			if got := strings.ReplaceAll(string(Append([]byte("x"), row.reply, version)), "\r\n", "|"); got != "x"+want {
				t.Errorf("%+v in version %d: got %s, want x%s", row.reply, version, got, want)
			}
		}
	}
}

// randomReply returns a reply of any kind, whose texts are parts of text.
func randomReply(random *rand.Rand, text []byte, depth int) Reply {
	r := Reply{Kind: Status + Kind(random.IntN(int(NestedMap))), Integer: random.Int64N(120) - 10}
	r.Text = text[:random.IntN(len(text))]
	for range 2 * random.IntN(depth+1) {
		r.Items = append(r.Items, randomReply(random, text, depth-1))
	}
	return r
}

func TestSpilledRepliesEqualWholeOnes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := []byte(strings.Repeat("0123456789", SmallWord/8))
	for round := range 200 {
		reply := List(randomReply(random, text, 4), randomReply(random, text, 0))
		var got []byte
		e := Encoder{Version: 2 + round%2, Spill: func(out, text []byte) []byte {
			if text != nil && len(text) <= SmallWord {
				t.Errorf("a string of %d bytes was not copied", len(text))
			}
			got = append(append(got, out...), text...)
			return nil
		}}
		last := e.Append(nil, &reply)
		if want := Append(nil, reply, e.Version); string(got)+string(last) != string(want) || len(last) == 0 {
			t.Fatalf("round %d: got %.99q and then %.99q, want %.99q", round, got, last, want)
		}
	}
}

func TestIntegersAreDecimal(t *testing.T) {
	for n := int64(-200); n < 200; n++ {
		if got, want := string(Append(nil, Number(n), 2)), fmt.Sprintf(":%d\r\n", n); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
