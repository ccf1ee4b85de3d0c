package peer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// opRenew is like opWrite, but a renewal names the version of its base instead of carrying the
// value; see replication.Record.WithBase. If the peer does not have the base, the outcome of that
// record is replication.ErrNotFound, and the Client sends the whole record with opWrite.
var opRenew = newMessage("renew", codeCompactRecords, maxPeerBody, codeOutcomes, maxState)

// compactRecord is a record in an opRenew or opRefer request.
type compactRecord struct {
	// record has no value and no content type if base is set.
	record replication.Record
	base   version.Version // zero if the record is whole
	size   int64           // of the value of base
	// references are the parts that record.Value omits, and checksum is that of the whole value.
	references []reference
	checksum   uint64
}

func compact(r replication.Record) compactRecord {
	if !r.IsRenewal() {
		return compactRecord{record: r}
	}
	return compactRecord{
		record: replication.Record{Key: r.Key, Version: r.Version, Ends: r.Ends, Offer: r.Offer},
		base:   r.Base.Version,
		size:   int64(len(r.Value)),
	}
}

func codeCompactRecord(c *codec, r *compactRecord) {
	hasBase := !r.base.IsZero()
	isOffered := hasBase && r.record.Offer != nil // a whole record has its own flag
	codeFlags(c, &hasBase, &isOffered)
	if !hasBase {
		codeRecord(c, &r.record)
		return
	}
	codeKey(c, &r.record.Key)
	codeVersion(c, &r.record.Version)
	codeNumber(c, &r.record.Ends, math.MaxInt64)
	codeVersion(c, &r.base)
	codeNumber(c, &r.size, maxPeerBody)
	if isOffered {
		codeOffer(c, &r.record)
	}
	c.check(r.record.ValidForAll)
}

func codeCompactRecords(c *codec, records *[]compactRecord) {
	codeRecordsWith(c, records, codeCompactRecord)
}

// codeRecordsWith encodes or decodes a list of records. The omitted values must not exceed the
// size limit of opWrite, so that a short request cannot make the peer load all of its data.
func codeRecordsWith(c *codec, records *[]compactRecord, codeItem func(*codec, *compactRecord)) {
	c.grow(len(*records) * 2 * usualMeta)
	codeList(c, records, 1+minRecord, codeItem)
	if size := omittedBytes(*records); size > maxPeerBody {
		c.fail("omitted values of %d bytes exceed the limit of %d", size, maxPeerBody)
	}
}

func omittedBytes(records []compactRecord) (size int64) {
	for i := range records {
		size += records[i].size + records[i].referredBytes()
	}
	return size
}

// compactBatch returns the n records of a batch without the values that the peer should have, or nil if that would
// save little. minReferred is the size of the smallest value that gets a reference.
func compactBatch(batch []writeCall, n, minReferred int) []compactRecord {
	if !omitsEnough(batch, minReferred) {
		return nil
	}
	records := make([]compactRecord, 0, n)
	for _, call := range batch {
		for _, r := range call.records {
			c := compact(r)
			c.addReferences(minReferred)
			c.omitReferred()
			records = append(records, c)
		}
	}
	return records
}

// omitsEnough reports whether compactBatch would omit minOmittedBytes.
func omitsEnough(batch []writeCall, minReferred int) bool {
	size := int64(0)
	for _, call := range batch {
		for i := 0; i < len(call.records) && size < minOmittedBytes; i++ {
			if r := &call.records[i]; r.IsRenewal() || mayRefer(r, minReferred) {
				c := compact(*r)
				c.addReferences(minReferred)
				size += c.size + c.referredBytes()
			}
		}
	}
	return size >= minOmittedBytes
}

// sendCompact sends the result of compactBatch to node id, and returns one outcome per record. It sends the records
// that the peer cannot complete a second time, whole.
func (p *Client) sendCompact(
	ctx context.Context, l *link, id string, batch []writeCall, records []compactRecord,
) ([]replication.Outcome, error) {
	op := opRenew
	if slices.ContainsFunc(records, func(r compactRecord) bool { return len(r.references) > 0 }) {
		op = opRefer
	}
	outcomes, err := invokeForOutcomes(ctx, p, op, id, records, len(records))
	if err != nil {
		return nil, err
	}
	for i := range records {
		if len(records[i].references) > 0 && errors.Is(outcomes[i].Err, replication.ErrNotFound) {
			l.references.noteMiss()
			break
		}
	}
	return outcomes, p.resendWhole(ctx, id, batch, outcomes)
}

// resendWhole sends the records of a batch whose outcome is replication.ErrNotFound with opWrite,
// and replaces their outcomes.
func (p *Client) resendWhole(ctx context.Context, id string, batch []writeCall, outcomes []replication.Outcome) error {
	var missing []replication.Record
	var indexes []int
	i := 0
	for _, call := range batch {
		for _, r := range call.records {
			switch {
			case !errors.Is(outcomes[i].Err, replication.ErrNotFound):
			case !call.deadline.IsZero() && !time.Now().Before(call.deadline):
				outcomes[i].Err = context.DeadlineExceeded
			default:
				missing = append(missing, r)
				indexes = append(indexes, i)
			}
			i++
		}
	}
	if len(missing) == 0 {
		return nil
	}
	resent, err := invokeForOutcomes(ctx, p, opWrite, id, writes{calls: []writeCall{{records: missing}}}, len(missing))
	if err != nil {
		return maybeExecuted(err) // the peer may have stored the other records
	}
	for n, i := range indexes {
		resent[n].Twice = resent[n].Twice || outcomes[i].Twice
		outcomes[i] = resent[n]
	}
	return nil
}

// renew handles opRenew and opRefer. It completes the records with their omitted values and writes them.
func (s *Server) renew(
	ctx context.Context, _ membership.Hello, records []compactRecord,
) ([]replication.Outcome, error) {
	if size := omittedBytes(records); size > backpressure.SmallBody { // the values may be read from the disk
		// The request holds memory for its body already, so it could wait for itself. Whole records reserve only once.
		if !s.BodyMemory.For(nil).TryAcquire(size) {
			return slices.Repeat([]replication.Outcome{{Err: errNoBase}}, len(records)), nil
		}
		defer s.BodyMemory.Release(size)
	}
	outcomes := make([]replication.Outcome, len(records))
	whole := make([]replication.Record, 0, len(records))
	latest := make(map[string]int, len(records)) // the index in whole of each key's last record
	references := resolver{Server: s}
	var missed error
	for i := range records {
		r := records[i].record
		switch {
		case missed != nil: // no later write of a key may overtake the one that is sent again
			outcomes[i].Err = missed
		case len(records[i].references) > 0:
			r, missed = references.complete(ctx, &records[i])
			outcomes[i].Err = missed
		case !records[i].base.IsZero():
			var base replication.Record
			if at, found := latest[r.Key]; found {
				base = whole[at]
			}
			r, outcomes[i].Err = s.completeRenewal(&records[i], base)
		}
		if outcomes[i].Err == nil {
			latest[r.Key] = len(whole)
			whole = append(whole, r)
			if replication.IsHeadKey(r.Key) {
				references.unscanned = append(references.unscanned, r.Value)
			}
		}
	}
	if len(whole) == 0 {
		return outcomes, nil
	}
	written := s.Replica.Write(whole)
	for i := range outcomes {
		if outcomes[i].Err == nil {
			outcomes[i] = written[0]
			written = written[1:]
		}
	}
	return outcomes, nil
}

// errNoBase is the outcome of a record whose omitted value this node does not have or cannot read.
var errNoBase = fmt.Errorf("omitted value: %w", replication.ErrNotFound)

// completeRenewal returns the whole record of r, or errNoBase. The base is either earlier, the
// previous record of the key in the same request, or the stored record.
func (s *Server) completeRenewal(r *compactRecord, earlier replication.Record) (replication.Record, error) {
	isBase := func(m replication.Meta) bool { return m.Version == r.base && m.Size == r.size && !m.Deleted }
	base := earlier
	if !isBase(base.Meta()) {
		// After any error the Client sends the whole record, which also repairs a corrupt one. The
		// lookup avoids loading a value for which no memory is reserved.
		stored, err := s.Replica.Lookup(r.record.Key)
		if err == nil && isBase(stored) {
			base, err = s.Replica.Fetch(r.record.Key)
		}
		if err != nil || !isBase(base.Meta()) {
			return replication.Record{}, errNoBase
		}
	}
	renewed := r.record
	renewed.ContentType = base.ContentType
	renewed.Value = base.Value
	return renewed.WithBase(base), nil
}
