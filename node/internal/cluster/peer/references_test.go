package peer

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// headEntry is a value of 1,000 equal bytes that a commit has written.
type headEntry struct {
	key    string
	commit uint64
	fill   byte
}

func (e headEntry) value() []byte { return bytes.Repeat([]byte{e.fill}, 1000) }

func (e headEntry) writeBack() replication.Record {
	v := someVersion(100 + e.commit)
	v.Timestamp = version.WriteBackAt(int64(e.commit), 0)
	return replication.Record{Key: e.key, Version: v, ContentType: "a/b", Value: e.value()}
}

// headOf returns the head of database 1 after the given commit, whose number is also its stamp.
func headOf(commit uint64, entries ...headEntry) replication.Record {
	b := fields.AppendNumbers(fields.Append(nil, "{}"), commit, commit, 1, 32)
	for age := range uint64(32) { // the lineage, with ids of two different lengths
		b = fields.AppendNumbers(b, 1<<63+commit-age)
	}
	b = fields.AppendNumbers(b, uint64(len(entries)))
	for _, e := range entries {
		b = fields.AppendNumbers(fields.Append(b, e.key), commit-e.commit, commit-e.commit, 0, 0, 0)
		b = fields.Append(fields.Append(b, "a/b"), e.value())
	}
	b = fields.AppendNumbers(b, 0)
	return replication.Record{Key: replication.HeadPrefix + "1", Version: someVersion(commit), ContentType: "a/b", Value: b}
}

var (
	firstEntry  = headEntry{"1/a", 1, 'a'}
	secondEntry = headEntry{replication.PagePrefix + "1/b", 2, 'b'}
)

func newReferringPair(t *testing.T, stored ...replication.Record) *renewingPair {
	r := newRenewingPair(t, newPair(t), stored...)
	return r
}

func TestAValueIsSentAgainOnlyIfThePeerLacksIt(t *testing.T) {
	type records = []replication.Record
	first := headOf(1, firstEntry)
	second := headOf(2, firstEntry, secondEntry)
	replaced := headEntry{firstEntry.key, 2, 'c'}
	once := []string{"refer"}
	twice := []string{"refer", "write"}
	for name, row := range map[string]struct {
		stored, written records
		ops             []string
	}{
		"only new values":          {nil, records{first}, []string{"write"}},
		"the previous head":        {records{first}, records{second, firstEntry.writeBack()}, once},
		"the same head":            {records{second}, records{second}, once},
		"a skipped head":           {records{first}, records{headOf(3, firstEntry)}, twice},
		"a page":                   {records{second}, records{secondEntry.writeBack()}, once},
		"a head in the same batch": {nil, records{first, second, secondEntry.writeBack()}, once},
		"a replaced entry":         {records{first}, records{headOf(2, replaced), firstEntry.writeBack()}, once},
		"a repeated write-back":    {records{firstEntry.writeBack()}, records{firstEntry.writeBack()}, once},
		"no head":                  {nil, records{second}, twice},
		"an uncommitted head":      {records{headOf(1, headEntry{firstEntry.key, 1, 'x'})}, records{second}, twice},
		"a later write of the key": {nil, records{firstEntry.writeBack(), headOf(2, replaced), replaced.writeBack()}, twice},
	} {
		t.Run(name, func(t *testing.T) { newReferringPair(t, row.stored...).checkWrite(t, row.written, row.ops...) })
	}
}

func TestReferencesToSmallValuesHaveARateLimit(t *testing.T) {
	for name, row := range map[string]struct {
		batchSize  int
		isLinkFull bool
		want       int // of 1,000 batches in a second
	}{
		"below the rate": {11_000, false, 1000},
		"twice the rate": {24_000, false, 51},
		"a full link":    {24_000, true, 1000},
	} {
		synctest.Test(t, func(t *testing.T) {
			var budget referenceBudget
			got := 0
			for range 1000 {
				if budget.allows(row.batchSize, row.isLinkFull) {
					got++
				}
				time.Sleep(time.Millisecond) // sets the rate, on the fake clock
			}
			if got != row.want {
				t.Errorf("%s: %d batches got references, want %d", name, got, row.want)
			}
			time.Sleep(200 * time.Millisecond) // the longest time that a load is remembered
			if !budget.allows(row.batchSize, false) {
				t.Errorf("%s: references have not resumed after the load", name)
			}
		})
	}
}

func TestReferencesPauseOnlyAfterRepeatedMisses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var budget referenceBudget
		for _, step := range []struct {
			pause time.Duration
			want  bool
		}{{0, true}, {time.Second, true}, {time.Millisecond, false}, {referenceBackoff, false}, {time.Second, true}} {
			time.Sleep(step.pause) // on the fake clock
			budget.noteMiss()
			if got := budget.allows(1000, false); got != step.want {
				t.Errorf("after two misses %v apart, references are allowed: %t, want %t", step.pause, got, step.want)
			}
		}
	})
}

func TestOnlyLargeValuesGetReferencesBeyondTheRateLimit(t *testing.T) {
	p := newReferringPair(t).asking
	var l link
	l.references.spentUntil = time.Now().Add(time.Hour)
	large := secondEntry.writeBack()
	large.Value = make([]byte, replication.LargeMessage)
	batch := []writeCall{{records: []replication.Record{firstEntry.writeBack(), large}}}
	if got := omittedBytes(compactBatch(batch, 2, p.minReferred(&l, idB, batch))); got != replication.LargeMessage {
		t.Errorf("%d bytes were omitted, want %d", got, replication.LargeMessage)
	}
}

func TestABatchGetsReferencesOnlyIfTheySaveEnough(t *testing.T) {
	small := firstEntry.writeBack()
	small.Value = make([]byte, minOmittedBytes/2)
	for count, want := range map[int]int64{1: 0, 2: minOmittedBytes} {
		batch := []writeCall{{records: slices.Repeat([]replication.Record{small}, count)}}
		if got := omittedBytes(compactBatch(batch, count, minReferredBytes)); got != want {
			t.Errorf("of %d values, %d bytes were omitted, want %d", count, got, want)
		}
	}
}

func TestAPeerWithLittleMemoryGetsWholeRecords(t *testing.T) {
	var entries []headEntry
	for i := range 1500 { // either half of the second head fits into the peer's memory for bodies, but not both
		entries = append(entries, headEntry{fmt.Sprintf("1/%04d", i), uint64(1 + i/750), 'a'})
	}
	r := newReferringPair(t, headOf(1, entries[:750]...))
	outcomes, err := r.asking.Write(within(t, time.Minute), idB, []replication.Record{headOf(2, entries...)})
	if err != nil || outcomes[0].Err != nil {
		t.Fatalf("got %v, %v", outcomes, err)
	}
}

func encodeReferring(records ...replication.Record) []byte {
	var compacted []compactRecord
	for i, r := range records {
		compacted = append(compacted, compact(r))
		compacted[i].addReferences(minReferredBytes)
		compacted[i].omitReferred()
	}
	return encode(codeReferringRecords, compacted)
}

func TestTheSizeOfACommitDependsOnlyOnItsNewValues(t *testing.T) {
	different := encodeReferring(headOf(2, firstEntry, secondEntry), firstEntry.writeBack())
	equal := encodeReferring(headOf(2, firstEntry, headEntry{secondEntry.key, 2, firstEntry.fill}), firstEntry.writeBack())
	if len(different) > 1300 || len(equal) != len(different) {
		t.Errorf("got %d bytes, and %d if the values are equal; want at most 1,300 for both", len(different), len(equal))
	}
}

// FuzzReferences checks that any head is rebuilt exactly, and that no request makes the receiver panic.
func FuzzReferences(f *testing.F) {
	f.Add(headOf(2, firstEntry, secondEntry).Value)
	f.Add(encodeReferring(headOf(2, firstEntry, secondEntry), firstEntry.writeBack()))
	f.Fuzz(func(t *testing.T, input []byte) {
		head := headOf(2)
		head.Value = input
		store := new(storetest.Memory)
		store.Apply([]replication.Record{headOf(1, firstEntry)})
		config := fakes()
		config.Replica.(*fakeReplica).lookup = store.Lookup
		config.Replica.(*fakeReplica).fetch = store.Get
		s := resolver{Server: NewServer(config), unscanned: [][]byte{input}}

		sent := compact(head)
		sent.addReferences(minReferredBytes)
		sent.omitReferred()
		if got, err := s.complete(t.Context(), &sent); err == nil && !cmp.Equal(got, head) {
			t.Errorf("got %q, want %q", got.Value, input)
		}

		var decoded []compactRecord
		c := codec{data: slices.Clone(input)}
		codeReferringRecords(&c, &decoded)
		for i := 0; c.err == nil && i < len(decoded); i++ {
			_, _ = s.complete(t.Context(), &decoded[i]) // it may fail
		}
	})
}
