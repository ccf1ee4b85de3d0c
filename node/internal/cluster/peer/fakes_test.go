package peer

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// The nodes of these tests.
const (
	idA = "0000000000000000000000000000000a"
	idB = "0000000000000000000000000000000b"
	idC = "0000000000000000000000000000000c"
)

type fakeReplica struct {
	*fakeOffers
	fences func(fences []replication.PromiseRequest) []replication.Outcome
	write  func(records []replication.Record) []replication.Outcome
	lookup func(key string) (replication.Meta, error)
	fetch  func(key string) (replication.Record, error)

	reported []replication.Reported
	span     func(span replication.Span) (replication.RangeResult, error)
}

func (f *fakeReplica) Write(records []replication.Record) []replication.Outcome {
	return f.write(records)
}

func (f *fakeReplica) HandlePromises(fences []replication.PromiseRequest) []replication.Outcome {
	return f.fences(fences)
}

func (f *fakeReplica) Lookup(key string) (replication.Meta, error) { return f.lookup(key) }

func (f *fakeReplica) Fetch(key string) (replication.Record, error) { return f.fetch(key) }

func (f *fakeReplica) Reported() []replication.Reported { return f.reported }

func (f *fakeReplica) Range(span replication.Span) (replication.RangeResult, error) {
	return f.span(span)
}

type fakeOffers struct {
	open func(from string, theirs *seen.Set) (replication.Pull, error)
	page func(pull, from uint64) (replication.Page, error)
}

func (f *fakeOffers) OpenPull(from string, theirs *seen.Set) (replication.Pull, error) {
	return f.open(from, theirs)
}

func (f *fakeOffers) NextPage(pull, from uint64) (replication.Page, error) { return f.page(pull, from) }

type fakeRoster struct {
	stamp   func() string
	admit   func(hello membership.Hello) error
	consent func(hello membership.Hello, message []byte) ([]byte, error)
	merge   func(state []byte) error
}

func (f *fakeRoster) Stamp() string {
	if f.stamp == nil {
		return "s1"
	}
	return f.stamp()
}

func (f *fakeRoster) State() []byte { return []byte("state of " + f.Stamp()) }

func (f *fakeRoster) Merge(state []byte) error { return f.merge(state) }

func (f *fakeRoster) Admit(_ context.Context, hello membership.Hello) error {
	if f.admit == nil {
		return nil
	}
	return f.admit(hello)
}

func (f *fakeRoster) HandleMessage(_ context.Context, hello membership.Hello, message []byte) ([]byte, error) {
	return f.consent(hello, message)
}

// someVersion returns the nth version of one origin, at a fixed time.
func someVersion(n uint64) version.Version {
	return version.Version{
		Wall:   time.Date(2026, 11, 22, 12, 0, 0, 123, time.UTC).UnixNano(),
		Origin: 0xabc, Counter: n,
	}
}

// fakes returns a ServerConfig whose components respond to every request.
func fakes() ServerConfig {
	return ServerConfig{
		Self: idA, View: func() client.Members { return client.Members{SelfID: idA, Members: []client.Member{}} },
		BodyMemory: backpressure.NewLimiter(128 << 20), Clock: version.NewClock(nil, version.Timestamp{}), Log: hclog.NewNullLogger(), Links: new(LinkProber),
		Replica: &fakeReplica{
			fakeOffers: &fakeOffers{
				open: func(string, *seen.Set) (replication.Pull, error) { return replication.Pull{}, nil },
				page: func(uint64, uint64) (replication.Page, error) { return replication.Page{}, nil },
			},
			write: func(records []replication.Record) []replication.Outcome {
				return make([]replication.Outcome, len(records))
			},
			lookup: func(string) (replication.Meta, error) { return replication.Meta{}, replication.ErrNotFound },
			fetch: func(string) (replication.Record, error) {
				return replication.Record{Key: "foo", Version: someVersion(7), Value: []byte("v")}, nil
			},
			span: func(replication.Span) (replication.RangeResult, error) { return replication.RangeResult{}, nil },
		},
		Exchange: func(string, replication.Status) replication.Status { return replication.Status{Seen: new(seen.Set)} },
		Roster: &fakeRoster{
			merge:   func([]byte) error { return errors.New("makes no sense") },
			admit:   func(membership.Hello) error { return nil },
			consent: func(membership.Hello, []byte) ([]byte, error) { return nil, membership.ErrBadMessage },
		},
	}
}

// answering is a node that serves peer requests only.
type answering struct {
	*Server
	*web.Mux
}

func newAnswering(config ServerConfig) answering {
	a := NewServer(config)
	guard := func(w *web.Response, r *http.Request) error { return a.Guard(w, r) }
	site := web.NewMux(web.Config{Name: func() string { return "node-a" }, Guard: guard, Log: config.Log}, func(handle web.HandleFunc) {
		for _, route := range a.Routes() {
			handle(route.Path, token.Admin, func(w *web.Response, r *http.Request) error { return route.Serve(w, r) }, route.Method)
		}
	})
	return answering{a, site}
}
