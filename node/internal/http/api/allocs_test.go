package api

import (
	"testing"
)

// The test counts the allocations between net/http and the coordinator: three in the router, one
// for the body, and one each for the response and its id, ETag, time, acks and length. A write
// needs three more for its deadline.
func TestAnAnswerAllocatesLittle(t *testing.T) {
	for _, row := range []struct {
		method, target string
		body           []byte
		most           float64
	}{
		{"GET", "/foo", nil, 11},
		{"GET", "/foo?r=1", nil, 11},
		{"PUT", "/foo?w=3", make([]byte, 256), 18},
	} {
		if got := testing.AllocsPerRun(100, repeatRequest(t, row.method, row.target, row.body)); got > row.most {
			t.Errorf("%s %s: %v allocations, want at most %v", row.method, row.target, got, row.most)
		}
	}
}
