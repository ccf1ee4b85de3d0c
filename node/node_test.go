package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// A single node serves at the default consistency levels from its first request, which may arrive
// before it runs.
func TestSingleNodeServesItsFirstRequest(t *testing.T) {
	t.Parallel()
	cfg := Config{Data: t.TempDir()}
	for _, start := range []string{"first", "second"} {
		n, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		answer := make(chan string)
		go func() { answer <- nodetest.Ask(t, n.Address(), http.MethodGet, "/nothing", "") }()
		r := started(t, n)
		if got := <-answer; !strings.HasPrefix(got, "404 ") {
			t.Errorf("%s start: a GET of a key that was never written has the answer %s, want 404", start, got)
		}
		r.Stop(t)()
	}
}

func TestAdvertisedNameMustResolveAtStartup(t *testing.T) {
	var out strings.Builder
	// The name is invalid, so no DNS query is sent.
	_, err := Open(Config{Data: t.TempDir(), Advertise: "nobody-.", Output: &out})
	if err == nil || !strings.Contains(err.Error(), "cannot resolve host nobody-.") || out.Len() > 0 {
		t.Errorf("got %v and banner %q, want an error that names the host and no banner", err, out.String())
	}
}

func TestOpenErrorNamesThePortInUse(t *testing.T) {
	a := run(t, Config{})
	port := int(a.transport.Addr().Port())
	if _, err := Open(Config{Data: t.TempDir(), Port: port}); err == nil || !strings.Contains(err.Error(), fmt.Sprint(port)) {
		t.Errorf("got %v, want an error that names port %d", err, port)
	}
}

func TestAdviceNamesTheMissingMembers(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	for _, n := range []*running{a, b} {
		await(t, "advice for two", func() bool { return strings.Contains(n.newAdvisor().Current(), "has only two members") })
	}
	c := run(t, Config{Name: "c", Join: []string{a.Address()}})
	nodetest.AwaitStates(t, "3: alive alive alive", a, b, c)
	if got := a.newAdvisor().Current(); got != "" {
		t.Errorf("three are alive: got %q, want nothing", got)
	}
	for _, n := range []*running{a, b, c} {
		n.Stop(t)()
	}
	var out strings.Builder
	a = run(t, Config{Name: "a", Data: a.cfg.Data, Port: a.endpoint.port, Output: &out})
	for _, got := range []string{out.String(), a.newAdvisor().Current()} {
		if want := fmt.Sprintf("b at %s, c at %s", b.Address(), c.Address()); !strings.Contains(got, want) || !strings.Contains(got, "2 of 3 members") {
			t.Errorf("of three one is started: got %q, want that it waits for %s", got, want)
		}
	}
	if got := a.Ask(t, "PUT", "/foo", "bar"); !strings.Contains(got, "Missing: b, c. Start them") {
		t.Errorf("a write: got %q, want who is missing and what to do", got)
	}
}

// Explicitly configured names are kept, even if they are equal.
func TestAdviceReportsDuplicateNodeNames(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "debian-9000"})
	b := run(t, Config{Name: "debian-9000", Join: []string{a.Address()}})
	for n, other := range map[*running]*running{a: b, b: a} {
		await(t, "advice", func() bool {
			return n.newAdvisor().Current() == "the node at "+other.Address()+" is also named debian-9000; restart one of the two with a different --name"
		})
	}
}

func TestBannerMatchesTheConfiguration(t *testing.T) {
	t.Parallel()
	secret, data := nodetest.SecretFile(t, nodetest.OldSecret), t.TempDir()
	tokens := nodetest.SecretFile(t, "admin "+strings.Repeat("t", 40))
	unusual := filepath.Join(t.TempDir(), "a;b$c")
	cluster.Must(t, os.Rename(nodetest.SecretFile(t, nodetest.OldSecret), unusual))
	a := run(t, Config{})
	for _, row := range []struct {
		name       string
		cfg        Config
		want, lack string
	}{
		{"joining", Config{Join: []string{"127.0.0.1:1"}}, "  joining    127.0.0.1:1; until then only ?w=1 and ?r=1 are served\n", "/foo\n"},
		{"joining", Config{Join: []string{"127.0.0.1:1"}}, `/foo?w=1"`, "/foo\n"},
		{"alone", Config{}, "/foo\n", "joining"},
		{"its data", Config{Data: data}, "  data       " + data + "\n", "joining"},
		{"what to try", Config{}, `curl -X PUT -d "some value" http://127.0.0.1:`, "joining"},
		{"what to try with a token", Config{Bind: loopback, SecretFile: secret, TokenFile: tokens}, `curl -H "Authorization: Bearer TOKEN" -X PUT -d "some value" http`, "joining"},
		{"a file name that needs quotes", Config{SecretFile: unusual, TokenFile: tokens}, "--secret-file '" + unusual + "' ", "joining"},
		{"the web UI", Config{}, "/-/ui/\n", "joining"},
		{"Redis", Config{}, "redis-cli -h 127.0.0.1 -p ", "TOKEN"},
		{"Redis with a token", Config{SecretFile: secret, TokenFile: tokens}, "redis-cli -a TOKEN -h ", "joining"},
		{"another name", Config{Cluster: "blue"}, "--cluster blue --join 127.0.0.1:", "--insecure"},
		{"v6", Config{Bind: "[::1]"}, "--bind ::1 --join '[::1]:", "--insecure"},
		{"nothing is exposed", Config{Insecure: true}, "listens on 127.0.0.1, which only this machine can reach", "WARNING"},
		{"other loopback", Config{Bind: "127.0.0.2"}, "--bind 127.0.0.2 --join 127.0.0.2:", "--insecure"},
		{"exposed", Config{Bind: "0.0.0.0", Insecure: true, Join: []string{a.Address()}}, "--bind 0.0.0.0 --insecure --join 127.0.0.1:", "/foo\n"},
		{"open on purpose", Config{Bind: "0.0.0.0", SecretFile: secret, OpenToClients: true}, "--open-to-clients --join", "--insecure"},
	} {
		probe, err := net.Listen("tcp", row.cfg.withDefaults().listenAddress())
		if err != nil { // macOS lacks 127.0.0.2, and containers may lack ::1
			t.Logf("%s: skipped: %v", row.name, err)
			continue
		}
		_ = probe.Close()
		var out strings.Builder
		row.cfg.Output = &out
		n := run(t, row.cfg)
		if got := out.String(); !strings.Contains(got, row.want) || strings.Contains(got, row.lack) {
			t.Errorf("%s: got %q, want %q and not %q", row.name, got, row.want, row.lack)
		}
		n.Stop(t)()
	}
}

func TestLogsContainNoKeyNames(t *testing.T) {
	out, log := webtest.Log(hclog.Info)
	n := newNode(Config{Logger: log})
	for _, of := range []hclog.Logger{n.logger, n.logger.Named("disk"), n.cfg.Logger.Named("http"), n.cfg.Logger.With("error", "key Secret: bad")} {
		of.Warn("request", "key", "Secret", "error", errors.New("put: open data/keys/2c/Secret: is a directory"))
	}
	if got := out.Take(t); len(got) != 4 || strings.Contains(fmt.Sprint(got), "Secret") {
		t.Errorf("got %v, want four lines without the key", got)
	}
}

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

func TestStartupReportsItsProgress(t *testing.T) {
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
func TestNodeWithoutAClusterChecksTokens(t *testing.T) {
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

func TestShortStartupListensOnlyAfterLoading(t *testing.T) {
	t.Parallel()
	o := longOpening(t, Config{})
	o.next = time.Now().Add(time.Hour)
	if err := o.report(disk.OpenProgress{}); err != nil || o.node.transport != nil {
		t.Errorf("got error %v and port %v, want neither", err, o.node.transport)
	}
	o.close()
}

func TestLongStartupFailsIfThePortIsInUse(t *testing.T) {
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

func TestStartupCanBeCancelledWhileLoading(t *testing.T) {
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

// wantCrashReport checks the view and a metric of a node, which must be ready.
func (r *running) wantCrashReport(t *testing.T, want client.Members, metric string) {
	t.Helper()
	nodetest.Await(t, "a ready node", func() bool { return r.status.Ready() == nil })
	if got := r.status.View(); got.RecentCrashes != want.RecentCrashes || got.RecentPanic != want.RecentPanic {
		t.Errorf("got %d crashes and panic=%t, want %d and %t", got.RecentCrashes, got.RecentPanic, want.RecentCrashes, want.RecentPanic)
	}
	if !strings.Contains(r.Ask(t, http.MethodGet, "/-/metrics", ""), "\n"+metric+"\n") {
		t.Errorf("the metrics lack %s", metric)
	}
}

func TestCrashesAreReportedAndGracefulRestartsAreNot(t *testing.T) {
	t.Parallel()
	cfg := Config{Data: t.TempDir()}
	run(t, cfg).Stop(t)()
	n := run(t, cfg)
	n.wantCrashReport(t, client.Members{}, "snakes_recent_crashes 0")
	for range 3 {
		n.recordStop = nil // a killed process does not reach that step
		n.Stop(t)()
		n = run(t, cfg)
	}
	n.wantCrashReport(t, client.Members{RecentCrashes: 3}, "snakes_recent_crashes 3")
}

func TestPanicsOfRequestsAndTransactionsAreReported(t *testing.T) {
	t.Parallel()
	opened, err := Open(Config{Data: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	opened.http.mux.Guard = func(w *web.Response, r *http.Request) error {
		if r.URL.Path == "/panic" {
			panic("in a handler")
		}
		return opened.checkRequest(w, r)
	}
	n := started(t, opened)
	n.createDatabase(t, head.Settings{})
	n.wantCrashReport(t, client.Members{}, "snakes_panics_total 0")
	n.Ask(t, http.MethodGet, "/panic", "")
	n.wantCrashReport(t, client.Members{RecentPanic: true}, "snakes_panics_total 1")
	for range 2 {
		if n.databases.Engine.Do(t.Context(), 9, func(*engine.Tx) error { panic("in a transaction") }) == nil {
			t.Error("the transaction has succeeded")
		}
	}
	n.wantCrashReport(t, client.Members{RecentPanic: true}, "snakes_panics_total 3")
}
