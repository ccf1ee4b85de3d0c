package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
)

// session returns version n of a key with a value that is large enough for renewals.
func session(n uint64) replication.Record {
	value := bytes.Repeat([]byte{byte('a' + n)}, 20<<10)
	return replication.Record{Key: "session", Version: someVersion(n), ContentType: "a/b", Value: value}
}

// renewalOf returns version n of the key of base, with another expiry time.
func renewalOf(base replication.Record, n uint64) replication.Record {
	r := base
	r.Version = someVersion(n)
	r.Ends = int64(n)
	return r.WithBase(base)
}

// renewingPair is a pair whose server has a store, and whose client records its requests.
type renewingPair struct {
	*pair
	store *storetest.Memory

	mu  sync.Mutex // guards ops
	ops []string
}

func newRenewingPair(t *testing.T, p *pair, stored ...replication.Record) *renewingPair {
	r := &renewingPair{pair: p, store: new(storetest.Memory)}
	r.store.Apply(stored)
	p.replica.write = r.store.Apply
	p.replica.lookup = r.store.Lookup
	p.replica.fetch = r.store.Get
	p.asking.OnRequest = func(_, op string, _ time.Duration, _ error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.ops = append(r.ops, op)
	}
	return r
}

// checkWrite writes records, and checks their outcomes, the store, and the requests that it took.
func (r *renewingPair) checkWrite(t *testing.T, records []replication.Record, ops ...string) []replication.Outcome {
	t.Helper()
	outcomes, err := r.asking.Write(within(t, time.Minute), idB, records)
	if err != nil {
		t.Fatal(err)
	}
	last := make(map[string]replication.Record)
	for i, want := range records {
		if outcomes[i].Err != nil || outcomes[i].Current != want.Meta() {
			t.Errorf("record %d: got %+v, want %+v", i, outcomes[i], want.Meta())
		}
		want.Base = nil
		last[want.Key] = want
	}
	for key, want := range last {
		if got, err := r.store.Get(key); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%s: the peer has %+v, %v, want %+v with the same value", key, got.Meta(), err, want.Meta())
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.ops, ops) {
		t.Errorf("got requests %v, want %v", r.ops, ops)
	}
	return outcomes
}

func TestARenewalCarriesItsValueOnlyIfThePeerLacksIt(t *testing.T) {
	type records = []replication.Record
	renewal := renewalOf(session(2), 3)
	modified := renewal
	modified.Value = session(9).Value
	shorter := session(2)
	shorter.Value = shorter.Value[1:]
	other := replication.Record{Key: "other", Version: someVersion(8), Value: []byte("v")}
	once := []string{"renew"}
	twice := []string{"renew", "write"}
	for name, row := range map[string]struct {
		stored, written records
		ops             []string
	}{
		"has the base":           {records{session(2)}, records{renewal, other}, once},
		"base in the same batch": {nil, records{session(2), renewal, renewalOf(renewal, 4)}, once},
		"has no record":          {nil, records{renewal, other}, twice},
		"has an older value":     {records{session(1)}, records{other, renewal}, twice},
		"has another size":       {records{shorter}, records{renewal}, twice},
		"has the renewal":        {records{renewal}, records{renewal}, twice},
		"value was changed":      {records{session(2)}, records{modified}, []string{"write"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRenewingPair(t, newPair(t), row.stored...)
			r.checkWrite(t, row.written, row.ops...)
		})
	}
}

func TestARenewalReplacesAnUnreadableBase(t *testing.T) {
	r := newRenewingPair(t, newPair(t), session(1))
	r.replica.fetch = func(string) (replication.Record, error) { return replication.Record{}, replication.ErrDamaged }
	r.checkWrite(t, []replication.Record{renewalOf(session(1), 2)}, "renew", "write")
}

func TestARenewalIsNotResentAfterItsDeadline(t *testing.T) {
	r := newRenewingPair(t, newPair(t))
	expired := writeCall{[]replication.Record{renewalOf(session(1), 2)}, time.Now()}
	outcomes, err := r.asking.sendWrites(within(t, time.Minute), new(link), idB, []writeCall{expired})
	if err != nil || !errors.Is(outcomes[0][0].Err, context.DeadlineExceeded) || r.store.Len() != 0 {
		t.Errorf("got %+v, %v and %d stored records, want an expired call and none", outcomes, err, r.store.Len())
	}
}

// The first request has stored a record, so the coordinator must not report that nothing was written.
func TestAFailedResendIsNotReportedAsUnsent(t *testing.T) {
	r := newRenewingPair(t, newPair(t))
	r.replica.write = func(records []replication.Record) []replication.Outcome {
		r.roster.admit = func(membership.Hello) error { return errkind.ErrOverloaded }
		return r.store.Apply(records)
	}
	other := replication.Record{Key: "other", Version: someVersion(8)}
	_, err := r.asking.Write(within(t, time.Minute), idB, []replication.Record{other, renewalOf(session(1), 2)})
	if !errors.Is(err, replication.ErrResponseLost) || errors.Is(err, replication.ErrNotSent) {
		t.Errorf("got %v, want ErrResponseLost", err)
	}
}

func TestTheEncodingOfARenewal(t *testing.T) {
	const want = "0101" + "0773657373696f6e" + // one record with a base, and its key
		"18ea5c38afec807b000000000000000000000abc0000000000000002" + "02" + // version, expiry time
		"18ea5c38afec807b000000000000000000000abc0000000000000001" + "80a001" // base, size
	renewal := compact(renewalOf(session(1), 2))
	if got := fmt.Sprintf("%x", encode(codeCompactRecords, []compactRecord{renewal})); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	renewal.size = replication.MaxValue
	_, err := rewrite(codeCompactRecords)(encode(codeCompactRecords, []compactRecord{renewal, renewal}))
	if !errors.Is(err, errkind.ErrBadMessage) {
		t.Errorf("got %v for renewals above the size limit, want ErrBadMessage", err)
	}
}

func TestRenewalKeepsItsOffer(t *testing.T) {
	renewal := renewalOf(session(2), 3)
	renewal.Offer = &replication.Offer{From: idA, Ballot: someVersion(4), Base: someVersion(2)}
	for stored, ops := range map[uint64][]string{2: {"renew"}, 1: {"renew", "write"}} {
		r := newRenewingPair(t, newPair(t), session(stored))
		var got *replication.Offer
		r.replica.write = func(records []replication.Record) []replication.Outcome {
			got = records[0].Offer
			return []replication.Outcome{{Err: replication.ErrDeclined}}
		}
		outcomes, err := r.asking.Write(within(t, time.Minute), idB, []replication.Record{renewal})
		if err != nil || !errors.Is(outcomes[0].Err, replication.ErrDeclined) || !slices.Equal(r.ops, ops) {
			t.Errorf("got %+v, %v after %v, want a declined offer after %v", outcomes, err, r.ops, ops)
		}
		if !cmp.Equal(got, renewal.Offer) {
			t.Errorf("%v: the peer got the offer %+v, want %+v", ops, got, renewal.Offer)
		}
	}
}
