package peer

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/replication"
)

// piping is a client on node A and a server on node B, whose requests and connections are counted.
type piping struct {
	*pair
	answering
	// upgrades counts the requests to open a pipeline, and others counts all other HTTP requests.
	upgrades, others atomic.Int64
	// refused makes B reject pipelines.
	refused atomic.Bool

	mu    sync.Mutex
	conns []net.Conn // that B has taken
}

func newPiping(t *testing.T, change func(*ServerConfig)) *piping {
	t.Helper()
	p := &piping{pair: asker(t, "")}
	config := fakes()
	config.Self = idB
	p.replica, p.roster = config.Replica.(*fakeReplica), config.Roster.(*fakeRoster)
	p.replica.lookup = func(string) (replication.Meta, error) { return replication.Meta{Version: someVersion(1)}, nil }
	p.replica.write = func(records []replication.Record) []replication.Outcome {
		return []replication.Outcome{{Current: records[0].Meta()}}
	}
	if change != nil {
		change(&config)
	}
	p.answering = newAnswering(config)
	server := httptest.NewUnstartedServer(nil)
	server.Config = web.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, pipelineOp) {
			p.others.Add(1)
		} else if p.upgrades.Add(1); p.refused.Load() {
			http.NotFound(w, r)
			return
		}
		p.answering.ServeHTTP(w, r)
	}), nil).Server
	server.Config.ConnState = func(c net.Conn, state http.ConnState) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if state == http.StateNew {
			p.conns = append(p.conns, c)
		}
	}
	server.Start()
	t.Cleanup(server.Close)
	t.Cleanup(p.asking.Close) // before server: it waits for connections that it has handed over
	p.address = server.Listener.Addr().String()
	return p
}

func (p *piping) lookUp(t *testing.T) {
	t.Helper()
	if meta, err := p.asking.Lookup(t.Context(), idB, "foo"); err != nil || meta.Version != someVersion(1) {
		t.Fatalf("look-up: got %v, %v, want %v", meta, err, someVersion(1))
	}
}

// expect checks the number of requests so far.
func (p *piping) expect(t *testing.T, upgrades, others int64) {
	t.Helper()
	if gotUpgrades, gotOthers := p.upgrades.Load(), p.others.Load(); gotUpgrades != upgrades || gotOthers != others {
		t.Errorf("%d pipelines and %d requests, want %d and %d", gotUpgrades, gotOthers, upgrades, others)
	}
}

func TestManyQuestionsTakeOnePipelineOfTheirKind(t *testing.T) {
	p := newPiping(t, nil)
	var calls sync.WaitGroup
	for range 16 {
		calls.Go(func() {
			for range 20 {
				p.lookUp(t)
			}
		})
	}
	calls.Wait()
	p.expect(t, 1, 0)
	if _, err := p.asking.Write(t.Context(), idB, []replication.Record{recordOf(1)}); err != nil {
		t.Error(err)
	}
	p.expect(t, 2, 0)
}

// The caller that finishes first may not have sent its request yet, so its pipeline must stay open.
func TestConcurrentDialsKeepTheFirstPipeline(t *testing.T) {
	p := newPiping(t, nil)
	slot := new(pipelineSlot)
	opened := make(chan *pipeline, 2)
	open := func() {
		l, err := p.asking.usablePipeline(t.Context(), slot, idB, p.address)
		if err != nil {
			t.Error(err)
		}
		opened <- l
	}
	p.roster.admit = func(membership.Hello) error {
		if p.upgrades.Load() == 1 {
			open() // overtakes the upgrade that is being admitted
		}
		return nil
	}
	open()
	if t.Failed() {
		return
	}
	first, second := <-opened, <-opened
	if !first.isUsable(first.pipelineParams) {
		t.Error("the slower dial has retired the first pipeline")
	}
	if second != first {
		t.Error("the callers got different pipelines")
	}
	p.expect(t, 2, 0)
}

func TestAPipelineThatBreaksCostsNoCall(t *testing.T) {
	p := newPiping(t, nil)
	p.lookUp(t)
	asked := make(chan struct{}, 1)
	broken := make(chan struct{})
	p.replica.lookup = func(string) (replication.Meta, error) {
		select {
		case <-broken:
		default:
			asked <- struct{}{}
			<-broken
		}
		return replication.Meta{Version: someVersion(1)}, nil
	}
	done := make(chan struct{})
	go func() { defer close(done); p.lookUp(t) }()
	<-asked
	p.mu.Lock()
	for _, c := range p.conns {
		_ = c.Close()
	}
	p.mu.Unlock()
	close(broken)
	<-done
	p.expect(t, 1, 1) // it was asked again, by a request
	p.lookUp(t)
	p.expect(t, 2, 1)
}

// A client does not retry the upgrade for every request to a peer that rejects pipelines.
func TestANodeThatRefusesPipelinesIsAskedByRequests(t *testing.T) {
	p := newPiping(t, nil)
	p.refused.Store(true)
	p.lookUp(t)
	pipe := p.asking.slotFor(idB, opLookup.op)
	next := func(in time.Duration) {
		pipe.mu.Lock()
		defer pipe.mu.Unlock()
		if pipe.retryAt.IsZero() {
			t.Error("the next one is offered at once")
		}
		pipe.retryAt = time.Now().Add(in)
	}
	next(time.Hour)
	for range 2 {
		p.lookUp(t)
	}
	p.expect(t, 1, 3)
	next(0)
	p.refused.Store(false)
	p.lookUp(t)
	p.expect(t, 2, 3)
}

func TestConcurrentFramesOfAnySizeArriveIntact(t *testing.T) {
	p := newPiping(t, nil)
	valueOf := func(size int) []byte { return bytes.Repeat([]byte{byte(size), 1}, size/2) }
	p.replica.write = func(records []replication.Record) (outcomes []replication.Outcome) {
		for _, r := range records {
			if !bytes.Equal(r.Value, valueOf(len(r.Value))) {
				t.Errorf("the value of %d bytes arrived with other contents", len(r.Value))
			}
			outcomes = append(outcomes, replication.Outcome{Current: r.Meta()})
		}
		return outcomes
	}
	sizes := []int{2, maxCopiedBody / 2, maxCopiedBody + 2}
	for i := range 8 { // batches are sent concurrently only while a full one is queued
		sizes = append(sizes, 600<<10+2*i)
	}
	var calls sync.WaitGroup
	for i, size := range sizes {
		calls.Go(func() {
			r := recordOf(i + 1)
			r.Value = valueOf(size)
			for range 10 {
				if _, err := p.asking.Write(t.Context(), idB, []replication.Record{r}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	calls.Wait()
	if n := p.others.Load(); n > 0 {
		t.Errorf("%d writes were sent by HTTP, want all on pipelines", n)
	}
}

func TestWhatIsTooLongForAFrameGoesByARequest(t *testing.T) {
	p := newPiping(t, nil)
	large := recordOf(1)
	large.Value = make([]byte, maxFrame)
	if _, err := p.asking.Write(t.Context(), idB, []replication.Record{large}); err != nil {
		t.Error(err)
	}
	p.expect(t, 0, 1)
	state := bytes.Repeat([]byte("s"), maxFrame)
	p.roster.stamp = func() string { return string(state) }
	if _, err := p.asking.Write(t.Context(), idB, []replication.Record{recordOf(2)}); err != nil {
		t.Error(err)
	}
	p.expect(t, 1, 2)
	p.news.mu.Lock()
	defer p.news.mu.Unlock()
	if len(p.news.merged) != 1 || len(p.news.merged[0]) < maxFrame {
		t.Errorf("the roster was told of %d states, want one that is longer than a frame", len(p.news.merged))
	}
}

// A pipeline is bound to the client's identity and credentials, and is replaced when they change.
func TestAPipelineEndsWithTheTermsThatItBeganUnder(t *testing.T) {
	p := newPiping(t, nil)
	hello := p.asking.Hello()
	p.asking.Hello = func() membership.Hello { return hello }
	p.lookUp(t)
	hello.Address = "127.0.0.1:9009"
	p.lookUp(t)
	p.expect(t, 2, 0)
	p.asking.Renew()
	p.lookUp(t)
	p.lookUp(t)
	p.expect(t, 3, 0)
	soon(t, "the first two pipelines are gone", func() bool {
		p.answering.pipelines.mu.Lock()
		defer p.answering.pipelines.mu.Unlock()
		return len(p.answering.pipelines.conns) == 1
	})
}

func TestWhoMayNotAskAnyMoreIsToldSoOnItsPipeline(t *testing.T) {
	p := newPiping(t, nil)
	p.lookUp(t)
	p.roster.admit = func(membership.Hello) error { return membership.ErrRemoved }
	p.roster.stamp = func() string { return "s2" }
	if _, err := p.asking.Lookup(t.Context(), idB, "foo"); !errors.Is(err, membership.ErrRemoved) {
		t.Errorf("got %v, want ErrRemoved", err)
	}
	p.expect(t, 1, 0)
	p.news.mu.Lock()
	defer p.news.mu.Unlock()
	if len(p.news.merged) > 0 {
		t.Errorf("a node that was refused was told of the roster: %q", p.news.merged)
	}
	if len(p.news.refused) != 1 {
		t.Errorf("the roster was told of refusals %v, want one", p.news.refused)
	}
}

func TestAPipelineEndsOnceItsProofCountsNoMore(t *testing.T) {
	var fails atomic.Bool
	p := newPiping(t, func(config *ServerConfig) {
		config.PeerOf = func(*tls.ConnectionState) (string, error) {
			if fails.Load() {
				return "", errors.New("its secret is gone")
			}
			return idA, nil
		}
	})
	p.lookUp(t)
	fails.Store(true)
	if meta, err := p.asking.Lookup(t.Context(), idB, "foo"); err == nil {
		t.Errorf("got %v without a proof, want an error", meta)
	}
	p.expect(t, 1, 1) // which was refused, too
}

// A stopping server responds to the requests that it has received, and waits for no others.
func TestTheEndOfANodeAnswersWhatItWasAsked(t *testing.T) {
	p := newPiping(t, nil)
	p.lookUp(t)
	asked, answer := make(chan struct{}), make(chan struct{})
	p.replica.lookup = func(string) (replication.Meta, error) {
		close(asked)
		<-answer
		return replication.Meta{Version: someVersion(1)}, nil
	}
	done := make(chan struct{})
	go func() { defer close(done); p.lookUp(t) }()
	<-asked
	p.answering.Disconnect()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := p.answering.Await(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("await with a question under way: got %v, want context.Canceled", err)
	}
	close(answer)
	<-done
	p.expect(t, 1, 0)
	if err := p.answering.Await(within(t, 10*time.Second)); err != nil {
		t.Errorf("await: %v", err)
	}
}

// arriving delivers a request just as the server starts to shut down.
type arriving struct {
	question io.Reader
	end      func()
}

func (a arriving) Read(b []byte) (int, error) {
	n, err := a.question.Read(b)
	a.end()
	return n, err
}

func TestAQuestionThatArrivesAsANodeEndsIsAnswered(t *testing.T) {
	question := appendText(appendText(binary.BigEndian.AppendUint64(make([]byte, 4), 7), opLookup.op), "")
	question = appendText(question, "foo")
	binary.BigEndian.PutUint32(question, uint32(len(question)-4))
	synctest.Test(t, func(t *testing.T) {
		config := fakes()
		answer := make(chan struct{})
		config.Replica.(*fakeReplica).lookup = func(string) (replication.Meta, error) {
			<-answer
			return replication.Meta{}, nil
		}
		p := &servedPipeline{
			Server: NewServer(config), r: httptest.NewRequest(http.MethodPost, "/", nil),
			observe: func(string, int, time.Duration) hclog.Level { return hclog.NoLevel },
		}
		here, there := net.Pipe()
		p.conn = there
		go func() {
			defer there.Close()
			p.serve(bufio.NewReader(arriving{bytes.NewReader(question), p.Disconnect}))
		}()
		synctest.Wait() // it reads no more
		close(answer)
		got, err := io.ReadAll(here)
		if err != nil || len(got) < responseHeaderSize || binary.BigEndian.Uint64(got[4:]) != 7 {
			t.Errorf("got %q, %v, want the answer to question 7", got, err)
		}
	})
}

// The server closes an abandoned pipeline even while requests are pending. With a hung disk, such
// connections would otherwise accumulate.
func TestAPipelineThatNobodyReadsIsClosed(t *testing.T) {
	p := newPiping(t, nil)
	asked, answer := make(chan struct{}), make(chan struct{})
	defer close(answer)
	p.replica.lookup = func(string) (replication.Meta, error) {
		close(asked)
		<-answer
		return replication.Meta{}, nil
	}
	go p.asking.Lookup(t.Context(), idB, "foo") //nolint:errcheck // it has no answer
	<-asked
	p.asking.Close()
	p.mu.Lock()
	conn := p.conns[0]
	p.mu.Unlock()
	soon(t, "it is closed", func() bool { return errors.Is(conn.SetWriteDeadline(time.Time{}), net.ErrClosed) })
}

// A pipeline with an overdue response is replaced, because its connection may have died silently.
func TestALateAnswerEndsTheUseOfAPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		l := &pipeline{conn: here, pending: make(map[uint64]pendingRequest)}
		go l.readResponses(bufio.NewReader(here))
		go io.Copy(io.Discard, there)
		ctx, cancel := context.WithTimeout(t.Context(), batchTimeout)
		defer cancel()
		failed := make(chan error, 1)
		go func() {
			_, _, err := l.roundTrip(ctx, opLookup.op, "s1", nil)
			failed <- err
		}()
		time.Sleep(pipelineLateAfter - 1)
		if !l.isUsable(pipelineParams{}) {
			t.Error("before an answer is late: not fit")
		}
		time.Sleep(time.Nanosecond)
		if l.isUsable(pipelineParams{}) {
			t.Error("with a late answer: fit for more")
		}
		if err := <-failed; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the late one: got %v, want to be waited for until its deadline", err)
		}
		if l.isUsable(pipelineParams{}) { // else question after question would be sent where none arrives
			t.Error("fit for more once the late one was given up")
		}
	})
}

// A request for which there is no memory is rejected, and later requests are still served.
func TestAFullNodeRefusesOnItsPipelineToo(t *testing.T) {
	webtest.Parallel(t)
	room := backpressure.NewLimiter(backpressure.SmallBody + 1)
	p := newPiping(t, func(config *ServerConfig) { config.BodyMemory = room })
	if err := room.Acquire(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	large := recordOf(1)
	large.Value = make([]byte, 2*backpressure.SmallBody)
	if _, err := p.asking.Write(t.Context(), idB, []replication.Record{large}); !errors.Is(err, replication.ErrNotSent) {
		t.Errorf("got %v, want an error that wraps ErrNotSent", err)
	}
	room.Release(1)
	if _, err := p.asking.Write(t.Context(), idB, []replication.Record{large}); err != nil {
		t.Errorf("with room: %v", err)
	}
	p.expect(t, 1, 0)
}

// questionFrame returns an encoded request frame.
func questionFrame(tag uint64, op, stamp string, body []byte) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 4), tag)
	b = append(appendText(appendText(b, op), stamp), body...)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

// FuzzPipeline feeds arbitrary input to the server, which must respond once to each request or
// close the pipeline.
func FuzzPipeline(f *testing.F) {
	record := replication.Record{Key: "foo", Version: someVersion(7), Value: []byte("v")}
	write := questionFrame(1, opWrite.op, "s1", encode(codeRecords, []replication.Record{record}))
	lookup := questionFrame(2, opLookup.op, "other", encode(codeKeys, []string{"foo"}))
	f.Add(append(bytes.Clone(write), lookup...))
	f.Add(questionFrame(3, "pull", "", nil))
	f.Add(write[:len(write)-1])
	f.Add(append(questionFrame(4, opLookup.op, "s1", nil), 0xff, 0xff, 0xff, 0xff))
	config := fakes()
	config.Replica.(*fakeReplica).lookup = func(string) (replication.Meta, error) { return replication.Meta{Version: someVersion(1)}, nil }
	a := newAnswering(config).Server
	f.Fuzz(func(t *testing.T, sent []byte) {
		here, there := net.Pipe()
		r := httptest.NewRequest(http.MethodGet, wire.PeerPath+pipelineOp, nil)
		p := &servedPipeline{Server: a, observe: unobserved, conn: there, r: r, from: membership.Hello{ID: idB}}
		var answers []byte
		var running sync.WaitGroup
		running.Go(func() { answers, _ = io.ReadAll(here) })
		p.serve(bufio.NewReader(bytes.NewReader(sent)))
		there.Close()
		running.Wait()
		for len(answers) > 0 {
			if len(answers) < responseHeaderSize || uint32(len(answers)-4) < binary.BigEndian.Uint32(answers) {
				t.Fatalf("half an answer: %x", answers)
			}
			answers = answers[4+binary.BigEndian.Uint32(answers):]
		}
	})
}

// FuzzPipelineAnswers feeds arbitrary input to the client. A request must get a response or an
// error.
func FuzzPipelineAnswers(f *testing.F) {
	good := binary.BigEndian.AppendUint32(nil, 8+2+1)
	good = binary.BigEndian.AppendUint64(good, 1)
	f.Add(append(good, 0, 200, 0))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, sent []byte) {
		here, there := net.Pipe()
		l := &pipeline{conn: here, pending: make(map[uint64]pendingRequest)}
		q := pendingRequest{time.Now(), make(chan pipeReply, 1)}
		if _, err := l.addPending(q); err != nil {
			t.Fatal(err)
		}
		l.readResponses(bufio.NewReader(bytes.NewReader(sent)))
		there.Close()
		if a := <-q.resp; a.err == nil && len(a.body) > len(sent) {
			t.Errorf("an answer of %d bytes came of %d", len(a.body), len(sent))
		}
	})
}

// Close must also close a pipeline that is being opened and is not in its slot yet.
func TestClosingEndsAPipelineThatIsJustBegun(t *testing.T) {
	p := newPiping(t, nil)
	l, err := p.asking.openPipeline(t.Context(), idB, pipelineParams{p.address, p.asking.Hello(), nil})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { defer close(ended); p.asking.Close() }()
	select {
	case <-ended:
	case <-time.After(20 * time.Second):
		t.Error("Close waits for a pipeline that nobody ends")
		l.closeWithError(errClosed)
	}
}

// halfWritten is a connection that writes half of the first frame and then times out.
type halfWritten struct {
	net.Conn
	mu     sync.Mutex
	writes int
	after  int // that came before Close
	closed bool
}

func (c *halfWritten) SetWriteDeadline(time.Time) error { return nil }

func (c *halfWritten) Write(b []byte) (int, error) {
	c.mu.Lock()
	c.writes++
	first := c.writes == 1
	if !first && !c.closed {
		c.after++
	}
	c.mu.Unlock()
	if !first {
		return len(b), nil
	}
	time.Sleep(5 * time.Millisecond) // others queue up for the lock, which is handed over then
	return len(b) / 2, errors.New("the deadline is over")
}

func (c *halfWritten) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	return nil
}

// A frame after a partial one would be read as its remainder, and corrupt a record's value.
func TestNothingFollowsHalfAFrame(t *testing.T) {
	for range 20 {
		c := new(halfWritten)
		l := &pipeline{conn: c, pending: make(map[uint64]pendingRequest)}
		var asking sync.WaitGroup
		for range 4 {
			asking.Go(func() {
				if _, _, err := l.roundTrip(t.Context(), opWrite.op, "s1", []byte("body")); !errors.Is(err, errNoPipeline) {
					t.Errorf("got %v, want errNoPipeline", err)
				}
			})
		}
		asking.Wait()
		if c.after > 0 {
			t.Fatalf("%d frames were written behind half of another one", c.after)
		}
	}
}

// An invalid request must release its memory, or a few of them would exhaust the limit.
func TestWhatABrokenQuestionHeldIsGivenBack(t *testing.T) {
	large := make([]byte, 2*backpressure.SmallBody)
	for name, sent := range map[string][]byte{
		"op too long":   questionFrame(1, strings.Repeat("x", maxOp+1), "s1", large),
		"ends early":    questionFrame(1, opWrite.op, "s1", large)[:backpressure.SmallBody],
		"unknown op":    questionFrame(1, "nothing", "s1", large),
		"without proof": questionFrame(1, opWrite.op, "s1", large),
	} {
		room := backpressure.NewLimiter(1 << 20)
		config := fakes()
		config.BodyMemory = room
		if name == "without proof" {
			config.PeerOf = func(*tls.ConnectionState) (string, error) { return "", errors.New("none") }
		}
		here, there := net.Pipe()
		go io.Copy(io.Discard, here)
		r := httptest.NewRequest(http.MethodGet, wire.PeerPath+pipelineOp, nil)
		p := &servedPipeline{Server: newAnswering(config).Server, observe: unobserved, conn: there, r: r, from: membership.Hello{ID: idB}}
		p.serve(bufio.NewReader(bytes.NewReader(sent)))
		there.Close()
		if err := room.Acquire(t.Context(), 1<<20); err != nil {
			t.Errorf("%s: room is gone: %v", name, err)
		}
	}
}

func unobserved(string, int, time.Duration) hclog.Level { return hclog.NoLevel }

// The outcome of a retried request is marked, because it describes the second attempt.
func TestWhatIsSentAgainIsToldToBe(t *testing.T) {
	p := newPiping(t, nil)
	write := func() replication.Outcome {
		t.Helper()
		outcomes, err := p.asking.Write(t.Context(), idB, []replication.Record{recordOf(1)})
		if err != nil {
			t.Fatal(err)
		}
		return outcomes[0]
	}
	if write().Twice {
		t.Error("a write on a pipeline is told to have arrived twice")
	}
	answers := p.replica.write
	p.replica.write = func(records []replication.Record) []replication.Outcome {
		p.replica.write = answers
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, c := range p.conns {
			_ = c.Close()
		}
		return answers(records)
	}
	if !write().Twice {
		t.Error("a write is told to have arrived once, and was done on a pipeline that broke and by a request")
	}
	p.refused.Store(true)
	for range 3 {
		write()
	}
	if write().Twice {
		t.Error("a write by a request alone is told to have arrived twice")
	}
}

// A rejected retry must not be reported as unsent, because the first attempt may have taken effect.
func TestARefusalOfTheSecondTryDoesNotSayThatNothingWasSent(t *testing.T) {
	p := newPiping(t, nil)
	var full atomic.Bool
	p.roster.admit = func(membership.Hello) error {
		if full.Load() {
			return errkind.ErrOverloaded
		}
		return nil
	}
	answers := p.replica.write
	p.replica.write = func(records []replication.Record) []replication.Outcome {
		full.Store(true)
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, c := range p.conns {
			_ = c.Close()
		}
		return answers(records)
	}
	_, err := p.asking.Write(t.Context(), idB, []replication.Record{recordOf(1)})
	if !errors.Is(err, replication.ErrResponseLost) || errors.Is(err, replication.ErrNotSent) {
		t.Errorf("done, and refused when it came again: got %v, want ErrUnheard alone", err)
	}
	_, err = p.asking.Write(t.Context(), idB, []replication.Record{recordOf(1)})
	if !errors.Is(err, replication.ErrNotSent) {
		t.Errorf("refused at once: got %v, want ErrNotSent", err)
	}
}
