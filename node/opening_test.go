package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// longOpening returns the startReporter of an unopened node, with its next report due immediately.
// Its resources are released when the test finishes.
func longOpening(t *testing.T, cfg Config) *startReporter {
	t.Helper()
	cfg.Data, cfg.Bind = t.TempDir(), loopback
	n := newNode(cfg)
	t.Cleanup(func() {
		if err := n.close(); err != nil {
			t.Error(err)
		}
	})
	return &startReporter{node: n, ctx: t.Context()}
}

func TestANodeThatReadsItsDataSaysHowFarItIs(t *testing.T) {
	t.Parallel()
	var told []string
	o := longOpening(t, Config{Notify: func(state string) error { told = append(told, state); return nil }})
	n := o.node
	if err := o.report(disk.OpenProgress{Node: strings.Repeat("a", 32), What: "journal", Done: 9, Total: 20}); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		method, path string
		status       int
		says         string
	}{
		{"GET", "/-/healthy", 200, "healthy"}, // otherwise a supervisor would restart the process
		{"GET", "/-/ready", 503, "[-] started: this node has read 45% of the journal"},
		{"GET", "/-/members", 503, "error:not-ready"},
		{"PUT", "/foo", 503, "has read 45% of the journal"},
	} {
		if got := nodetest.Ask(t, n.endpoint.address, row.method, row.path, ""); !strings.HasPrefix(got, fmt.Sprint(row.status)) || !strings.Contains(got, row.says) {
			t.Errorf("%s %s: got %q, want %d and %q", row.method, row.path, got, row.status, row.says)
		}
	}
	if got := nodetest.Ask(t, n.endpoint.address, "POST", wire.PeerPath+"exchange", ""); !strings.HasSuffix(got, "EOF") {
		t.Errorf("another node got %q, want no answer", got)
	}
	gossip, err := net.Dial("tcp", n.endpoint.address)
	if err != nil {
		t.Fatal(err)
	}
	defer gossip.Close()
	_ = gossip.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := gossip.Write([]byte{0xf4}); err != nil { // the first byte of a memberlist stream
		t.Error(err)
	}
	if n, err := gossip.Read(make([]byte, 1)); n > 0 || !errors.Is(err, io.EOF) {
		t.Errorf("gossip: got %d bytes, %v; want the end, at once, so that nobody waits for this node", n, err)
	}
	if want := "Starting at " + n.endpoint.address + ": read 45% of the journal"; len(told) != 1 || !strings.Contains(told[0], want) {
		t.Errorf("the supervisor was told %q, want %q", told, want)
	}

	o.close()
	took := web.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }), nil)
	took.Start(n.newListener(nil))
	defer took.Close()
	if got := nodetest.Ask(t, n.endpoint.address, "GET", "/-/ready", ""); got != "418" {
		t.Errorf("after the start: got %s, want the answer of the node itself", got)
	}
}

// A node that has not joined rejects unauthorized requests itself, instead of leaving that to the
// next node.
func TestANodeInNoClusterAsksForTheSameTokens(t *testing.T) {
	t.Parallel()
	n := newNode(Config{TokenFile: "loaded below"})
	set, err := token.Parse([]byte("read the-token-that-reads\nwrite the-token-that-writes\nadmin the-token-for-admins\n"))
	if err != nil {
		t.Fatal(err)
	}
	n.credentials.Tokens.Store(set)
	refusal := func() error { return replication.ErrClosed }
	h := n.newOutsideHandler("started", refusal, refusal)
	for _, row := range []struct {
		request               string
		reads, writes, admins int
	}{
		{"GET /-/healthy", 200, 200, 200},
		{"GET /foo", 503, 503, 503},
		{"POST /-/batch", 503, 503, 503},
		{"PUT /foo", 403, 503, 503},
		{"POST /-/ui/value", 403, 503, 503},
		{"POST /-/leave", 403, 403, 503},
		{"POST /-/nothing", 403, 403, 503},
	} {
		var got []int
		for _, shown := range []string{"the-token-that-reads", "the-token-that-writes", "the-token-for-admins"} {
			method, path, _ := strings.Cut(row.request, " ")
			r, w := httptest.NewRequest(method, "http://localhost"+path, nil), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer "+shown)
			h.ServeHTTP(w, r)
			got = append(got, w.Code)
		}
		if want := []int{row.reads, row.writes, row.admins}; !slices.Equal(got, want) {
			t.Errorf("%s: got %d, want %d", row.request, got, want)
		}
	}
}

func TestAShortStartTakesThePortOnlyWhenItIsOver(t *testing.T) {
	t.Parallel()
	o := longOpening(t, Config{})
	o.next = time.Now().Add(time.Hour)
	if err := o.report(disk.OpenProgress{}); err != nil || o.node.transport != nil {
		t.Errorf("got error %v and port %v, want neither", err, o.node.transport)
	}
	o.close()
}

func TestALongStartEndsWhenThePortIsTaken(t *testing.T) {
	t.Parallel()
	other, err := net.Listen("tcp", loopback+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	o := longOpening(t, Config{Port: other.Addr().(*net.TCPAddr).Port})
	if err := o.report(disk.OpenProgress{Node: strings.Repeat("a", 32), Total: 1}); err == nil || !strings.HasPrefix(err.Error(), "tcp port ") {
		t.Errorf("got %v, want that the port is taken", err)
	}
	o.close()
}

func TestANodeThatIsToEndWhileItReadsItsDataDoesSo(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ctx, end := context.WithCancel(t.Context())
	end()
	if err := Serve(ctx, Config{Data: dir, Bind: loopback}); err != nil {
		t.Error(err)
	}
	if _, err := disk.Open(disk.Config{Dir: dir, Opening: func(disk.OpenProgress) error { return ctx.Err() }}); !errors.Is(err, context.Canceled) {
		t.Errorf("open: got %v, want why it was ended", err)
	}
	store, err := disk.Open(disk.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Error(err)
	}
}
