package redisjson

import (
	"bytes"
	"encoding/json"
	"testing"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

type recorder struct {
	body    []byte
	largest int
}

func (r *recorder) Send(_ Outcome, part []byte, _ bool) error {
	r.body = append(r.body, part...)
	r.largest = max(r.largest, len(part))
	return nil
}

func (*recorder) Flush() error { return nil }

func encode(result Result, isBase64 bool) *recorder {
	sink := new(recorder)
	response := Response{Sink: sink, IsBase64: isBase64}
	response.Single(result)
	_ = response.Close() // a recorder never fails
	return sink
}

func TestResultsAreEncodedInTheShapeOfRESP2(t *testing.T) {
	pair := []resp.Reply{resp.OK, resp.Number(1)}
	failure := resp.Errorf("ERR \xff")
	for _, c := range []struct {
		result   Result
		isBase64 bool
		want     string
	}{
		{Result{Reply: resp.OK}, true, `{"result":"OK"}`},
		{Result{Reply: resp.List(pair...)}, true, `{"result":["T0s=",1]}`},
		{Result{Kind: resp.Map, Items: pair}, false, `{"result":["OK",1]}`},
		{Result{Kind: resp.NestedMap, Items: pair}, false, `{"result":[["OK",1]]}`},
		{Result{Reply: resp.List(resp.List(), resp.Reply{Kind: resp.Null}, failure)}, false, `{"result":[[],null,{"error":"ERR ?"}]}`},
		{Result{failure, Invalid}, true, `{"error":"ERR ?"}`},
		{Result{failure, Unavailable}, false, `{"error":"ERR ?","written":false}`},
		{Result{failure, Unknown}, false, `{"error":"ERR ?","written":"unknown"}`},
	} {
		if got := string(encode(c.result, c.isBase64).body); got != c.want+"\n" {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

// FuzzResponse checks that any value reaches the client unchanged, through a buffer of constant size.
func FuzzResponse(f *testing.F) {
	for _, text := range []string{"", "\x00\x1f\n", `"\🐍x`, "\xff"} {
		f.Add([]byte(text), uint16(50_000))
	}
	f.Fuzz(func(t *testing.T, text []byte, count uint16) {
		text = bytes.Repeat(text[:min(len(text), 20)], int(count))
		sink := encode(Result{Reply: resp.Value(text)}, false)
		var plain struct{ Result string }
		var binary struct{ Result struct{ Base64 []byte } }
		var into any = &binary
		if utf8.Valid(text) {
			into = &plain
		}
		if err := json.Unmarshal(sink.body, into); err != nil || plain.Result+string(binary.Result.Base64) != string(text) {
			t.Errorf("got %.100s, %v, want %.100q", sink.body, err, text)
		}
		if sink.largest > 2*backpressure.SmallBody {
			t.Errorf("the buffer has grown to %d bytes", sink.largest)
		}
	})
}
