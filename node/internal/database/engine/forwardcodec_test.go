package engine

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/node/internal/database/head"
)

func FuzzDecodeBatch(f *testing.F) {
	body := fields.Append(fields.AppendFlags(nil, true, false), "request")
	f.Add(encodeBatch(ticket{number: 9, term: 1, origin: 2, serial: 3, deadline: 4}, []head.HoldID{5}, []int{1}, body))
	f.Fuzz(func(t *testing.T, message []byte) {
		_, _, stages, err := decodeBatch(message)
		if err == nil && (len(stages) == 0 || len(stages[0]) == 0) {
			t.Error("a batch without transactions was accepted")
		}
	})
}

func FuzzDecodeResponse(f *testing.F) {
	counts := []int{2, 1}
	outcomes := []outcome{{results: []result{{stamp: 1, allowance: 2, encoded: []byte("result")}}, isHandedBack: true}, {delay: 3}}
	f.Add((&batchResponse{hasRun: true, distance: 4, receipt: receipt{Acks: 3}, outcomes: outcomes}).encode())
	f.Fuzz(func(t *testing.T, message []byte) {
		want := decodeResponse(message, counts)
		if want == nil {
			return
		}
		options := cmp.Options{cmp.AllowUnexported(batchResponse{}, outcome{}, result{}), cmpopts.EquateEmpty()}
		if diff := cmp.Diff(want, decodeResponse(want.encode(), counts), options); diff != "" {
			t.Errorf("the response differs after a round trip:\n%s", diff)
		}
	})
}

func FuzzDecodeReceipts(f *testing.F) {
	valid := []receipt{{}, {Version: placeholderVersion(1, 0), Acks: 2, N: 3, Missing: []string{"c"}}}
	if diff := cmp.Diff(valid, decodeReceipts(encodeReceipts(valid))); diff != "" {
		f.Errorf("the receipts differ after a round trip:\n%s", diff)
	}
	f.Add(encodeReceipts(valid))
	f.Fuzz(func(t *testing.T, response []byte) {
		want := decodeReceipts(response)
		if diff := cmp.Diff(want, decodeReceipts(encodeReceipts(want))); diff != "" {
			t.Errorf("the receipts differ after a round trip:\n%s", diff)
		}
	})
}

func FuzzDecodeRequest(f *testing.F) {
	d := &Engine{cfg: new(config)}
	d.cfg.Decode = func(int, []byte) (Remote, error) { return withoutResult(nil), nil }
	d.cfg.CheckFeature = func(membership.Feature) error { return nil }
	swap := &keyUpdate{engine: d, key: "9/key", writes: true, next: record{Value: []byte("value")}}
	if _, err := d.decodeRequest(ticket{number: 8}, swap.AppendRequest(nil)); err == nil {
		f.Error("a key of another database was accepted")
	}
	f.Add(swap.AppendRequest(nil))
	f.Add(new(waiters).appendPoll(nil, &request{waiter: new(waiter)}, nil))
	f.Fuzz(func(t *testing.T, request []byte) {
		if remote, err := d.decodeRequest(ticket{number: 9}, request); err == nil && remote.Run == nil {
			t.Error("the transaction cannot run")
		}
	})
}
