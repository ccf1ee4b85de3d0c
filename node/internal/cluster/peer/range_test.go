package peer

import (
	"encoding/hex"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestRangeSendsAHashOnlyToPeersThatSupportIt(t *testing.T) {
	p := newPair(t)
	span := replication.Span{Prefix: "f", Limit: 1, Known: replication.RangeHash{1, 31: 2}}
	entries := replication.RangeResult{More: true, Entries: []replication.Entry{
		{Key: "foo", Version: version.Version{Wall: 1, Origin: 2, Counter: 3}, Size: 4},
	}}
	for _, row := range []struct {
		revision uint8
		wantHash replication.RangeHash
		reply    replication.RangeResult
	}{
		{0, replication.RangeHash{}, entries},
		{matchRevision - 1, replication.RangeHash{}, entries},
		{matchRevision, span.Known, entries},
		{matchRevision, span.Known, replication.RangeResult{IsKnown: true}},
	} {
		p.asking.RevisionOf = func(string) uint8 { return row.revision }
		p.replica.span = func(got replication.Span) (replication.RangeResult, error) {
			if want := (replication.Span{Prefix: "f", Limit: 1, Known: row.wantHash}); got != want {
				t.Errorf("revision %d: got %+v, want %+v", row.revision, got, want)
			}
			return row.reply, nil
		}
		got, err := p.asking.Range(within(t, time.Minute), idB, span)
		if diff := cmp.Diff(row.reply, got); diff != "" || err != nil {
			t.Errorf("revision %d: error %v, result (-want +got):\n%s", row.revision, err, diff)
		}
	}
}

func TestRangeUsesAPipelineWithoutWaitingForIt(t *testing.T) {
	p := newPair(t)
	ctx := within(t, time.Minute)
	p.asking.RevisionOf = func(string) uint8 { return matchRevision }
	p.replica.span = func(replication.Span) (replication.RangeResult, error) {
		return replication.RangeResult{IsKnown: true}, nil
	}
	span := replication.Span{Limit: 1, Known: replication.RangeHash{1}}
	pipedRequests := func() (n uint64, isOpen bool) {
		slot := p.asking.slotFor(idB, opMatch.op)
		slot.mu.Lock()
		defer slot.mu.Unlock()
		if slot.current == nil {
			return 0, false
		}
		return slot.current.last, true
	}
	for want := range uint64(2) {
		if got, err := p.asking.Range(ctx, idB, span); err != nil || !got.IsKnown {
			t.Fatalf("got %+v and %v, want a match", got, err)
		}
		soon(t, "the pipeline is open", func() bool { _, isOpen := pipedRequests(); return isOpen })
		if got, _ := pipedRequests(); got != want {
			t.Errorf("the pipeline has carried %d requests, want %d", got, want)
		}
	}
}

func TestMatchMessagesKeepTheirEncoding(t *testing.T) {
	for want, got := range map[string][]byte{
		"01660005" + "01" + strings.Repeat("00", 31): encode(codeKnownSpan,
			replication.Span{Prefix: "f", Limit: 5, Known: replication.RangeHash{1}}),
		"01":     encode(codeKnownStretch, replication.RangeResult{IsKnown: true}),
		"000000": encode(codeKnownStretch, replication.RangeResult{}),
	} {
		if hex.EncodeToString(got) != want {
			t.Errorf("got %x, want %s", got, want)
		}
	}
}
