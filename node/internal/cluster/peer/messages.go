package peer

import (
	"cmp"
	"encoding/json"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// maxPeerBody is the maximum size in bytes of a request or response that contains values. Such
	// a body holds either one large value or several that total at most batchBytes. Memory is
	// allocated only as data arrives. --max-value does not apply here, because a value that one
	// node has accepted must reach all nodes, including those with a lower limit.
	maxPeerBody = replication.MaxValue + 2<<20
	// maxState is the maximum size of a body that has no values but grows with the size or age of
	// the cluster, such as a seen set with many gaps or a roster state.
	maxState = 64 << 20
	// maxRequest is the maximum size of any other request. The largest are lists of keys to look
	// up.
	maxRequest = 2 << 20
	// maxErrorText is the length to which error messages are truncated.
	maxErrorText = 512
)

// message describes one RPC, with request type Q and response type A. The Client and the Server
// both work from this description.
type message[Q, A any] struct {
	op           string // the last element of the URL path, and the op in pipeline frames
	codeRequest  func(*codec, *Q)
	maxRequest   int64 // bytes
	codeResponse func(*codec, *A)
	maxResponse  int64     // bytes
	pool         sync.Pool // of *exchange[Q, A]
}

func newMessage[Q, A any](
	op string, codeRequest func(*codec, *Q), maxRequest int64, codeResponse func(*codec, *A), maxResponse int64,
) *message[Q, A] {
	return &message[Q, A]{
		op:           op,
		codeRequest:  codeRequest,
		maxRequest:   maxRequest,
		codeResponse: codeResponse,
		maxResponse:  maxResponse,
	}
}

// These are the RPCs between nodes. Their encoding must not change; testdata/wire.txt pins it.
//
// A response with status 200 starts with the value described here, and any other response starts
// with an error (see codeError). The responder's roster state follows in both cases. It is empty if
// the requester has the same roster stamp.
var (
	// opWrite stores records, opLookup returns the metadata of keys, and opFetch returns one
	// record.
	opWrite  = newMessage("write", codeWrites, maxPeerBody, codeOutcomes, maxState)
	opLookup = newMessage("lookup", codeKeys, maxRequest, codeOutcomes, maxState)
	opFetch  = newMessage("fetch", codeKey, maxRequest, codeRecord, maxPeerBody)
	// opPromise requests the promises for conditional writes. For a key without a record, a granted
	// promise has the outcome replication.ErrNotFound.
	opPromise = newMessage("fence", codePromises, maxRequest, codeOutcomes, maxState)
	// opPull starts a catch-up pull, and opPage returns its records page by page.
	opPull = newMessage("pull", codePullRequest, maxState, codePull, maxState)
	opPage = newMessage("page", codePageRequest, maxRequest, codePage, maxPeerBody)
	// opExchange exchanges the replication status of two nodes.
	opExchange = newMessage("exchange", codeStatus, maxState, codeStatus, maxState)
	// opMembers returns the peer's view of the cluster.
	opMembers = newMessage("members", codeNothing, maxRequest, codeMembers, maxState)
	// opReported returns the seen sets that other nodes have reported to the peer.
	opReported = newMessage("reported", codeNothing, maxRequest, codeReported, maxState)
	// opMembership carries membership messages. Unlike the other ops, it is accepted from any node.
	opMembership = newMessage("consent", codeBytes, maxState, codeBytes, maxState)
)

// exchange holds the request, the response and the codec of one RPC. They escape to the heap
// because the coding functions are called indirectly, so exchanges are pooled.
type exchange[Q, A any] struct {
	codec
	req  Q
	resp A
}

// newExchange returns a zeroed exchange. The caller must pass it to release.
func (m *message[Q, A]) newExchange() *exchange[Q, A] {
	if e, pooled := m.pool.Get().(*exchange[Q, A]); pooled {
		return e
	}
	return new(exchange[Q, A])
}

func (m *message[Q, A]) release(e *exchange[Q, A]) {
	*e = exchange[Q, A]{}
	m.pool.Put(e)
}

// nothing is the request type of RPCs without arguments.
type nothing struct{}

func codeNothing(*codec, *nothing) {}

func codeKeys(c *codec, keys *[]string) {
	c.grow(keysSize(*keys))
	codeList(c, keys, 2, codeKey)
}

func keysSize(keys []string) int {
	size := maxNumber
	for _, key := range keys {
		size += keySize(key)
	}
	return size
}

// codeState encodes or decodes a record's deletion flag and optional expiry time. isOffered is nil for metadata.
func codeState(c *codec, deleted *bool, expiresAt *int64, isOffered *bool) {
	expires := *expiresAt != 0
	if isOffered == nil {
		codeFlags(c, deleted, &expires)
	} else {
		codeFlags(c, deleted, &expires, isOffered)
	}
	if !expires {
		return
	}
	codeNumber(c, expiresAt, math.MaxInt64)
	if *expiresAt == 0 {
		c.fail("expiry flag without an expiry time")
	}
}

func codeMeta(c *codec, m *replication.Meta) {
	codeVersion(c, &m.Version)
	codeState(c, &m.Deleted, &m.Ends, nil)
	codeNumber(c, &m.Size, math.MaxInt64)
	c.check(m.Valid)
}

func codeRecord(c *codec, r *replication.Record) {
	c.grow(recordSize(r))
	codeText(c, &r.Key, replication.MaxKeyBytes)
	codeVersion(c, &r.Version)
	isOffered := r.Offer != nil
	codeState(c, &r.Deleted, &r.Ends, &isOffered)
	if isOffered {
		codeOffer(c, r)
	}
	codeContentType(c, &r.ContentType)
	codeBytes(c, &r.Value)
	c.check(r.ValidForAll)
}

// codeOffer encodes or decodes the offer of r. A node without offers rejects the flag that announces one, so it never
// stores the record unchecked.
func codeOffer(c *codec, r *replication.Record) {
	if !c.writing {
		r.Offer = new(replication.Offer)
	}
	o := r.Offer
	codeText(c, &o.From, maxStamp)
	hasBallot := !o.Ballot.IsZero()
	hasBase := !o.Base.IsZero()
	codeFlags(c, &hasBallot, &hasBase)
	if hasBallot {
		codeVersion(c, &o.Ballot)
	}
	if hasBase {
		codeVersion(c, &o.Base)
	}
}

// writes is the request type of opWrite.
type writes struct {
	calls []writeCall          // when encoding: the calls in the batch
	all   []replication.Record // after decoding: all records
}

// codeWrites encodes or decodes one flat list of records. It encodes directly from the calls, to
// avoid copying their records into a single slice.
func codeWrites(c *codec, w *writes) {
	if !c.writing {
		codeRecords(c, &w.all)
		return
	}
	n := 0
	size := 0
	for _, call := range w.calls {
		n += len(call.records)
		size += call.size()
	}
	c.grow(size)
	codeNumber(c, &n, math.MaxInt)
	for _, call := range w.calls {
		for i := range call.records {
			codeRecord(c, &call.records[i])
		}
	}
}

// codeContentType encodes or decodes a content type. The records in a message usually have the same
// one, so the decoder reuses the previous string when it matches.
func codeContentType(c *codec, text *string) {
	if c.writing {
		codeText(c, text, replication.MaxContentType)
		return
	}
	*text = cmp.Or(c.contentType, wire.PlainText)
	codeText(c, text, replication.MaxContentType)
	c.contentType = *text
}

func codeRecords(c *codec, records *[]replication.Record) {
	c.grow(recordsSize(*records))
	codeList(c, records, minRecord, codeRecord)
}

// These encoded sizes, in bytes, are used to size buffers and to reject impossible list lengths.
const (
	maxNumber = 10                           // longest uvarint
	minHeld   = 1 + 1 + version.Size + 1     // shortest key, version and flags
	minRecord = minHeld + 1 + 1              // plus an empty content type and value
	usualMeta = version.Size + 1 + maxNumber // metadata without an expiry time
)

// recordSize returns an upper bound for the encoded size of a record.
func recordSize(r *replication.Record) int {
	size := minRecord + 3*maxNumber + len(r.Key) + len(r.ContentType) + len(r.Value)
	if r.Offer != nil {
		size += keySize(r.Offer.From) + 1 + 2*version.Size
	}
	return size
}

func recordsSize(records []replication.Record) int {
	size := maxNumber
	for i := range records {
		size += recordSize(&records[i])
	}
	return size
}

func keySize(key string) int { return 2 + len(key) }

func promisesSize(requests []replication.PromiseRequest) (size int) {
	for i := range requests {
		size += minHeld + len(requests[i].Key)
	}
	return size
}

// codeError encodes or decodes an error as its wire name followed by its message. A nil error is an
// empty name without a message.
func codeError(c *codec, err *error) {
	var name, text string
	if c.writing && *err != nil {
		name = errkind.WireName(*err)
		text = (*err).Error()
		text = text[:min(len(text), maxErrorText)]
	}
	codeText(c, &name, maxErrorText)
	if name == "" {
		return
	}
	codeText(c, &text, maxErrorText)
	if !c.writing {
		*err = newRemoteError(name, text)
	}
}

// encodeError returns the body of an error response, including the roster update.
func encodeError(err error, update []byte) []byte {
	c := codec{writing: true}
	codeError(&c, &err)
	return appendText(c.data, update)
}

// remoteError is an error that a peer returned. It wraps the local sentinel with the same wire
// name, so that errors.Is works across nodes.
type remoteError struct {
	text  string
	cause error
}

func newRemoteError(name, text string) error {
	e := &remoteError{text, errkind.ErrorByWireName(name)}
	if errors.Is(e.cause, replication.ErrFenced) && !errors.Is(e.cause, replication.ErrDeclined) {
		e.cause = replication.ParseFenced(text)
	}
	return e
}

// Error implements error.
func (e *remoteError) Error() string { return e.text }

// Unwrap returns the local equivalent of the peer's error.
func (e *remoteError) Unwrap() error { return e.cause }

func codeOutcome(c *codec, o *replication.Outcome) {
	codeError(c, &o.Err)
	if o.Err == nil {
		codeMeta(c, &o.Current)
	}
	if !c.writing {
		o.Twice = c.repeated
	}
}

// codeOutcomes encodes or decodes one outcome per record or key, in the order of the request.
func codeOutcomes(c *codec, outcomes *[]replication.Outcome) {
	c.grow(maxNumber + len(*outcomes)*(1+usualMeta))
	codeList(c, outcomes, 2, codeOutcome)
}

func codePromise(c *codec, f *replication.PromiseRequest) {
	codeKey(c, &f.Key)
	codeVersion(c, &f.Version)
	codeFlags(c, &f.Queues, &f.Releases, &f.IsRepair)
}

func codePromises(c *codec, promises *[]replication.PromiseRequest) {
	codeList(c, promises, minHeld, codePromise)
}

func codeStatus(c *codec, s *replication.Status) {
	codeFixed(c, &s.Origin)
	codeTimestamp(c, &s.Clock)
	wall := s.Wall.UnixNano()
	codeFixed(c, &wall)
	codeNumber(c, &s.Keys, math.MaxUint64)
	codeNumber(c, &s.Tombstones, math.MaxUint64)
	codeFixed(c, &s.SeenHash)
	codeFixed(c, &s.Digest)
	for _, n := range []*uint64{&s.Pulled, &s.Offered, &s.Generation, &s.PastReportsGeneration} {
		codeNumber(c, n, math.MaxUint64)
	}
	hasSeen := s.Seen != nil
	hasRecalled := s.PastReports != nil
	codeFlags(c, &hasSeen, &s.WantPastReports, &hasRecalled)
	if hasSeen {
		codeSeen(c, &s.Seen)
	}
	if hasRecalled {
		codeSeen(c, &s.PastReports)
	}
	if c.writing {
		return
	}
	s.Wall = time.Unix(0, wall)
	if hasSeen && s.Seen.Checksum() != s.SeenHash {
		c.fail("seen set does not match its announced checksum")
	}
}

// pullRequest is the request type of opPull.
type pullRequest struct {
	seen   *seen.Set // the requester's seen set
	roster []byte    // the requester's roster state
}

func codePullRequest(c *codec, r *pullRequest) {
	codeSeen(c, &r.seen)
	codeBytes(c, &r.roster)
}

func codePull(c *codec, p *replication.Pull) {
	codeFixed(c, &p.ID)
	codeNumber(c, &p.Keys, math.MaxUint64)
	codeSeen(c, &p.Seen)
	codeSeen(c, &p.Collected)
}

// pageRequest requests the records of a pull, starting at position from.
type pageRequest struct{ pull, from uint64 }

func codePageRequest(c *codec, r *pageRequest) {
	codeFixed(c, &r.pull)
	codeNumber(c, &r.from, math.MaxUint64)
}

func codePage(c *codec, p *replication.Page) {
	codeNumber(c, &p.Next, math.MaxUint64)
	codeFlags(c, &p.Incomplete)
	codeRecords(c, &p.Records)
}

// codeMembers encodes or decodes a cluster view, in the JSON form that GET /-/members returns.
func codeMembers(c *codec, m *client.Members) {
	var line []byte
	if c.writing {
		line = wire.EncodeLine(*m)
	}
	codeBytes(c, &line)
	if c.writing || c.err != nil {
		return
	}
	if err := json.Unmarshal(line, m); err != nil {
		c.fail("%v", err)
	}
}

func codeReported(c *codec, reported *[]replication.Reported) {
	codeList(c, reported, 3, func(c *codec, r *replication.Reported) {
		codeText(c, &r.ID, 64)
		codeNumber(c, &r.Generation, math.MaxUint64)
		codeSeen(c, &r.Seen)
	})
}
