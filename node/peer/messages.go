package peer

import (
	"cmp"
	"encoding/json"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// maxPeerBody is the maximal size in bytes of a question or answer with values. Several values
	// together have at most batchBytes. Memory is allocated only for what has arrived. --max-value
	// applies to clients only: a value that one node has accepted must reach all, including those
	// with a lower limit.
	maxPeerBody = replication.MaxValue + 2<<20
	// maxState is the same for what has no values, but grows with the cluster or its age: a seen set
	// with many gaps, or the state of a roster.
	maxState = 64 << 20
	// maxQuestion is the same for a question with neither. The largest are lists of keys to look up.
	maxQuestion = 2 << 20
	// maxErrorText is the length of the longest text that goes along with an error.
	maxErrorText = 512
)

// message describes one kind of request between nodes: what is asked, and what the answer is.
type message[Q, A any] struct {
	op           string // the end of its path, and its name on pipelines
	codeQuestion func(*codec, *Q)
	maxQuestion  int64 // bytes
	codeAnswer   func(*codec, *A)
	maxAnswer    int64 // bytes
	pool         sync.Pool
}

func newMessage[Q, A any](
	op string, codeQuestion func(*codec, *Q), maxQuestion int64, codeAnswer func(*codec, *A), maxAnswer int64,
) *message[Q, A] {
	return &message[Q, A]{op: op, codeQuestion: codeQuestion, maxQuestion: maxQuestion, codeAnswer: codeAnswer, maxAnswer: maxAnswer}
}

// The requests between nodes. Their bytes stay as they are, see testdata/wire.txt. With status 200
// an answer is as described here, with any other an error. Then the state of the answering node's
// roster follows; it is empty if the asking node has the same.
var (
	opWrite  = newMessage("write", codeWrites, maxPeerBody, codeOutcomes, maxState)
	opLookup = newMessage("lookup", codeKeys, maxQuestion, codeOutcomes, maxState)
	opFetch  = newMessage("fetch", codeKey, maxQuestion, codeRecord, maxPeerBody)
	// opFence has replication.PromiseRequests, which conditional writes need. For a key without a
	// record the outcome is not-found.
	opFence    = newMessage("fence", codeFences, maxQuestion, codeOutcomes, maxState)
	opPull     = newMessage("pull", codePullRequest, maxState, codePull, maxState)
	opPage     = newMessage("page", codePageRequest, maxQuestion, codePage, maxPeerBody)
	opExchange = newMessage("exchange", codeStatus, maxState, codeStatus, maxState)
	// Only nodes of commit 9b1b01d send opBuckets and opContents, to compare records by key.
	opBuckets  = newMessage("buckets", codeNothing, maxQuestion, codeBuckets, maxState)
	opContents = newMessage("contents", codeBucketNumbers, maxQuestion, codeHeld, maxState)
	opRange    = newMessage("range", codeSpan, maxQuestion, codeStretch, maxState)
	opMembers  = newMessage("members", codeNothing, maxQuestion, codeMembers, maxState)
	// opReported requests what other nodes have reported about themselves. Nodes of commit 8d16b80
	// do not know it.
	opReported = newMessage("reported", codeNothing, maxQuestion, codeReported, maxState)
	// opConsent carries messages between memberships, from any node to any other.
	opConsent = newMessage("consent", codeBytes, maxState, codeBytes, maxState)
)

// exchange is a question and its answer, and what codes them. The functions of a message have it
// allocated, so it comes from a pool.
type exchange[Q, A any] struct {
	codec
	question Q
	answer   A
}

// newExchange returns a zero exchange. The caller must give it to release.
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

// nothing is the question of messages that need none.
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

// codeState codes whether a record is deleted, and when it expires if it does.
func codeState(c *codec, deleted *bool, ends *int64) {
	expires := *ends != 0
	codeFlags(c, deleted, &expires)
	if !expires {
		return
	}
	if codeNumber(c, ends, math.MaxInt64); *ends == 0 {
		c.fail("expiry flag without an expiry time")
	}
}

func codeMeta(c *codec, m *replication.Meta) {
	codeVersion(c, &m.Version)
	codeState(c, &m.Deleted, &m.Ends)
	codeNumber(c, &m.Size, math.MaxInt64)
	c.check(m.Valid)
}

func codeRecord(c *codec, r *replication.Record) {
	c.grow(recordSize(r))
	codeText(c, &r.Key, replication.MaxKeyBytes)
	codeVersion(c, &r.Version)
	codeState(c, &r.Deleted, &r.Ends)
	codeContentType(c, &r.ContentType)
	codeBytes(c, &r.Value)
	c.check(r.ValidForAll)
}

// writes are records to write.
type writes struct {
	calls [][]replication.Record // those of several calls, while writing
	all   []replication.Record   // after reading
}

// codeWrites codes one list. It copies no records, because there are many.
func codeWrites(c *codec, w *writes) {
	if !c.writing {
		codeRecords(c, &w.all)
		return
	}
	n := 0
	size := 0
	for _, records := range w.calls {
		n += len(records)
		size += recordsSize(records)
	}
	c.grow(size)
	codeNumber(c, &n, math.MaxInt)
	for _, records := range w.calls {
		for i := range records {
			codeRecord(c, &records[i])
		}
	}
}

// codeContentType codes a content type. Those of a message are mostly the same, and then share
// their memory.
func codeContentType(c *codec, text *string) {
	if c.writing {
		codeText(c, text, replication.MaxContentType)
		return
	}
	*text = cmp.Or(c.contentType, web.PlainText)
	codeText(c, text, replication.MaxContentType)
	c.contentType = *text
}

func codeRecords(c *codec, records *[]replication.Record) {
	c.grow(recordsSize(*records))
	codeList(c, records, minRecord, codeRecord)
}

const (
	maxNumber = 10 // bytes that codeNumber writes
	minHeld   = 1 + 1 + version.Size + 1
	minRecord = minHeld + 1 + 1
	usualMeta = version.Size + 1 + maxNumber // without an expiry
)

// recordSize returns the size of a record in its binary form, or a little more.
func recordSize(r *replication.Record) int {
	return minRecord + 3*maxNumber + len(r.Key) + len(r.ContentType) + len(r.Value)
}

func recordsSize(records []replication.Record) int {
	size := maxNumber
	for i := range records {
		size += recordSize(&records[i])
	}
	return size
}

func keySize(key string) int { return 2 + len(key) }

func fenceSize(f replication.PromiseRequest) int { return minHeld + len(f.Key) }

// codeError codes an error, or nil: the name of its kind, and its text if there is a name.
func codeError(c *codec, err *error) {
	var name, text string
	if c.writing && *err != nil {
		name, text = web.WireName(*err), (*err).Error()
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

// encodeError returns the answer for an error. update is what the asking node lacks of the roster.
func encodeError(err error, update []byte) []byte {
	c := codec{writing: true}
	codeError(&c, &err)
	return appendText(c.data, update)
}

// remoteError is an error of another node: it is what it was there, by errors.Is.
type remoteError struct {
	text  string
	cause error
}

func newRemoteError(name, text string) error {
	e := &remoteError{text, web.ErrorByWireName(name)}
	if errors.Is(e.cause, replication.ErrFenced) {
		e.cause = replication.ParseFenced(text)
	}
	return e
}

// Error implements error.
func (e *remoteError) Error() string { return e.text }

// Unwrap is for errors.Is and errors.As.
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

// codeOutcomes codes one outcome for each record or key, in their order.
func codeOutcomes(c *codec, outcomes *[]replication.Outcome) {
	c.grow(maxNumber + len(*outcomes)*(1+usualMeta))
	codeList(c, outcomes, 2, codeOutcome)
}

func codeFence(c *codec, f *replication.PromiseRequest) {
	codeKey(c, &f.Key)
	codeVersion(c, &f.Version)
	codeFlags(c, &f.Queues, &f.Releases)
}

func codeFences(c *codec, fences *[]replication.PromiseRequest) {
	codeList(c, fences, minHeld, codeFence)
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
	for _, n := range []*uint64{&s.Pulled, &s.Offered, &s.Life, &s.RecalledLife} {
		codeNumber(c, n, math.MaxUint64)
	}
	hasSeen := s.Seen != nil
	hasRecalled := s.Recalled != nil
	codeFlags(c, &hasSeen, &s.Recall, &hasRecalled)
	if hasSeen {
		codeSeen(c, &s.Seen)
	}
	if hasRecalled {
		codeSeen(c, &s.Recalled)
	}
	if c.writing {
		return
	}
	s.Wall = time.Unix(0, wall)
	if hasSeen && s.Seen.Checksum() != s.SeenHash {
		c.fail("seen set does not match its announced checksum")
	}
}

// pullRequest asks for a pull.
type pullRequest struct {
	seen   *seen.Set // of the asking node
	roster []byte    // the state of its roster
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

// pageRequest asks for the records of a pull from a number on.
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

// codeBuckets codes the digests of all buckets.
func codeBuckets(c *codec, buckets *[]uint64) {
	if !c.writing {
		*buckets = make([]uint64, replication.DigestBuckets)
	}
	for i := range *buckets {
		codeFixed(c, &(*buckets)[i])
	}
}

func codeBucketNumbers(c *codec, numbers *[]int) {
	codeList(c, numbers, 1, func(c *codec, n *int) { codeNumber(c, n, replication.DigestBuckets-1) })
}

func codeHeld(c *codec, held *[]replication.Held) {
	codeList(c, held, minHeld, func(c *codec, h *replication.Held) {
		codeKey(c, &h.Key)
		codeVersion(c, &h.Version)
		codeFlags(c, &h.Deleted)
	})
}

// codeSpan codes a span of keys, which may be invalid.
func codeSpan(c *codec, s *replication.Span) {
	codeText(c, &s.Prefix, replication.MaxKeyBytes)
	codeText(c, &s.After, replication.MaxKeyBytes)
	codeNumber(c, &s.Limit, replication.MaxSpan)
}

func codeStretch(c *codec, s *replication.Stretch) {
	codeFlags(c, &s.More)
	codeList(c, &s.Entries, minHeld+1, func(c *codec, e *replication.Entry) {
		codeKey(c, &e.Key)
		codeMeta(c, &e.Meta)
	})
}

// codeMembers codes what GET /-/members answers.
func codeMembers(c *codec, m *client.Members) {
	var line []byte
	if c.writing {
		line = web.EncodeLine(*m)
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
		codeNumber(c, &r.Life, math.MaxUint64)
		codeSeen(c, &r.Seen)
	})
}
