package resp

import (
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
