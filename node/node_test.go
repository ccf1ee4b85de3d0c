package node

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestMain(m *testing.M) { nodetest.Main(m) }

// running is a node that serves until the test ends.
type running struct {
	*Node
	*nodetest.Running
}

func run(t testing.TB, cfg Config) *running {
	t.Helper()
	return started(t, mustOpen(t, cfg))
}

// mustOpen returns a node that does not run yet.
func mustOpen(t testing.TB, cfg Config) *Node {
	t.Helper()
	if cfg.Data == "" {
		cfg.Data = t.TempDir()
	}
	if testing.Verbose() {
		cfg.Logger = nodetest.NewLogger(t)
	}
	n, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// started runs n until the test ends.
func started(t testing.TB, n *Node) *running {
	t.Helper()
	return &running{n, nodetest.Start(t, n)}
}

// runCluster runs nodes with these names as a cluster in which all are alive and accept watches. A new member rejects
// watches until it has compared its data with that of every other member.
func runCluster(t testing.TB, cfg Config, names ...string) (nodes []*running) {
	t.Helper()
	for _, cfg.Name = range names {
		nodes = append(nodes, run(t, cfg))
		cfg.Join = []string{nodes[0].Address()}
	}
	nodetest.AwaitStates(t, fmt.Sprintf("%d:%s", len(names), strings.Repeat(" alive", len(names))), nodes...)
	for _, n := range nodes {
		cluster.Await(t, 20*time.Second, "a watch at "+n.Name(), func() error {
			w, err := n.replication.Replica.Watch(replication.Scope{}, nil)
			if err == nil {
				w.Close()
			}
			return err
		})
	}
	return nodes
}

func runTwo(t testing.TB, cfg Config) (a, b *running) {
	t.Helper()
	nodes := runCluster(t, cfg, "a", "b")
	return nodes[0], nodes[1]
}

func runThree(t testing.TB, cfg Config) (a, b, c *running) {
	t.Helper()
	nodes := runCluster(t, cfg, "a", "b", "c")
	return nodes[0], nodes[1], nodes[2]
}

// A single node serves at the default consistency levels from its first request, which may arrive
// before it runs.
func TestALoneNodeServesItsFirstRequest(t *testing.T) {
	t.Parallel()
	cfg := Config{Data: t.TempDir()}
	for _, start := range []string{"first", "second"} {
		n, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		answer := make(chan string)
		go func() { answer <- (&running{Node: n}).Ask(t, http.MethodGet, "/nothing", "") }()
		r := started(t, n)
		if got := <-answer; !strings.HasPrefix(got, "404 ") {
			t.Errorf("%s start: a GET of a key that was never written has the answer %s, want 404", start, got)
		}
		r.Stop(t)()
	}
}

func TestOpenSaysWhatIsWrongAndWhatToRun(t *testing.T) {
	for name, test := range map[string]struct {
		cfg  Config
		want string
	}{
		"exposed":           {Config{Bind: "0.0.0.0", Port: 9000}, "snakes -p 9000 --bind 0.0.0.0 --insecure"},
		"exposed, secretly": {Config{Bind: "0.0.0.0", Port: 9000}, "snakes secret secret.txt --tokens tokens.txt\n                                    snakes -p 9000 --bind 0.0.0.0 --secret-file secret.txt --token-file tokens.txt\n"},
		"no secret file":    {Config{SecretFile: "none", OpenToClients: true}, "secret file: open none: "},
		"v4 seed, secretly": {Config{Bind: "::1", SecretFile: "s", Join: []string{"192.0.2.1"}}, "use --bind 0.0.0.0 --secret-file s --token-file FILE"},
		"v4 seed, neither":  {Config{Bind: "::1", Join: []string{"192.0.2.1"}}, "use --bind 0.0.0.0 --secret-file FILE --token-file FILE"},
		"no key":            {Config{TLSCert: "cert.pem"}, "--tls-cert and --tls-key must be used together"},
		"TLS, no secret":    {Config{TLSCert: "cert.pem", TLSKey: "key.pem"}, "--tls-cert requires --secret-file"},
		"no certificate":    {Config{TLSCert: "node.go", TLSKey: "node.go", SecretFile: nodetest.SecretFile(t, nodetest.OldSecret), Bind: loopback}, "certificate"},
		"bad port":          {Config{Port: 70000}, "port 70000"},
		"bad name":          {Config{Name: "A b"}, `"A b"`},
		"bad cluster":       {Config{Cluster: "a_b"}, `"a_b"`},
		"bad seed":          {Config{Join: []string{"ftp://x"}}, `"ftp://x"`},
		"seed with a path":  {Config{Join: []string{"http://x:1/foo"}}, `--join "http://x:1/foo" is not HOST`},
		"seed is a port":    {Config{Join: []string{"9000"}}, `--join 9000 is a port without a host; for this machine, use 127.0.0.1:9000`},
		"unreachable":       {Config{Join: []string{"192.0.2.1:9000"}}, "--advertise"},
		"negative maximum":  {Config{MaxValue: -1}, "-1 bytes"},
		"negative limit":    {Config{SyncLimit: -1}, "-1 bytes per second"},
		"forget in a hurry": {Config{ForgetAfter: 24 * time.Second}, "--forget-after 24s is too short, because a member may still be restarting"},
		"nothing to join":   {Config{JoinOnly: true}, "--join-only requires --join"},
		"a page, no origin": {Config{AllowOrigins: []string{"app.example.com"}}, `--allow-origin: "app.example.com" is not an origin`},
		"all, no tokens":    {Config{AllowOrigins: []string{"*"}}, "--allow-origin '*' requires --token-file"},
		"tokens, no secret": {Config{TokenFile: "tokens"}, "--token-file requires --secret-file"},
		"advertise no port": {Config{Advertise: "a b"}, `"a b"`},
		"advertise all":     {Config{Advertise: "0.0.0.0"}, "advertised address 0.0.0.0 is a wildcard address"},
		"advertise all, v6": {Config{Advertise: "[::]:9000"}, "advertised address :: is a wildcard address"},
		"bind nonsense":     {Config{Bind: "nonsense"}, `bind address "nonsense" is not an IP address`},
		"bind with a port":  {Config{Bind: "127.0.0.1:9005"}, "--bind 127.0.0.1 --port 9005"},
		"bind bad brackets": {Config{Bind: "[127.0.0.1"}, `"[127.0.0.1"`},
		"local v6 seed":     {Config{Join: []string{"[::1]:9000"}}, "use --bind ::1"},
		"local v4 seed":     {Config{Bind: "::1", Join: []string{"127.0.0.1"}}, "use --bind 127.0.0.1"},
		"v6 seed":           {Config{Bind: "0.0.0.0", Insecure: true, Join: []string{"2001:db8::1"}}, "use --bind :: --insecure"},
		"nearby, locally":   {Config{Join: []string{"seed, MDNS"}}, "add --bind 0.0.0.0 --secret-file FILE --token-file FILE"},
		"v4 seed":           {Config{Bind: "2001:db8::2", Insecure: true, Join: []string{"x", "192.0.2.1"}}, "use --bind 0.0.0.0 --insecure"},
	} {
		cfg := test.cfg
		cfg.Data = t.TempDir()
		_, err := Open(cfg)
		var usage *UsageError
		if !errors.As(err, &usage) || len(usage.Problems) != 1 || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want a UsageError with %q alone", name, err, test.want)
		}
	}
}

func TestAddressesThatFitEachOtherAreTaken(t *testing.T) {
	for _, cfg := range []Config{
		{Bind: "[::1]", Join: []string{"[::1]:9000"}},
		{Bind: "localhost", Join: []string{"[::1]:9000"}},
		{Bind: "::", Insecure: true, Join: []string{"127.0.0.1:9000", "[::1]:9000"}},
		{Bind: "[::]", Insecure: true, Join: []string{"192.0.2.1:9000"}, Advertise: "192.0.2.2"},
		{Bind: "0.0.0.0", Insecure: true, Join: []string{"mdns"}},
		{Bind: "127.0.0.2", Join: []string{"::ffff:127.0.0.1", "seed"}},
	} {
		if err := cfg.Validate(); err != nil {
			t.Errorf("%+v: got %v", cfg, err)
		}
	}
	if got := (Config{Bind: "[::1]"}).withDefaults().Bind; got != "::1" {
		t.Errorf("bind [::1]: got %q, want ::1", got)
	}
}

func TestAdvertisedNameMustResolveBeforeAnythingIsPromised(t *testing.T) {
	var out strings.Builder
	// The name is invalid, so no DNS query is sent.
	_, err := Open(Config{Data: t.TempDir(), Advertise: "nobody-.", Output: &out})
	if err == nil || !strings.Contains(err.Error(), "cannot resolve host nobody-.") || out.Len() > 0 {
		t.Errorf("got %v and banner %q, want an error that names the host and no banner", err, out.String())
	}
}

func TestAPortThatIsTakenIsNamed(t *testing.T) {
	a := run(t, Config{})
	port := int(a.transport.Addr().Port())
	if _, err := Open(Config{Data: t.TempDir(), Port: port}); err == nil || !strings.Contains(err.Error(), fmt.Sprint(port)) {
		t.Errorf("got %v, want an error that names port %d", err, port)
	}
}

func TestANodeSaysWhomItWaitsFor(t *testing.T) {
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
func TestNodesSayThatTheyHaveOneName(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "debian-9000"})
	b := run(t, Config{Name: "debian-9000", Join: []string{a.Address()}})
	for n, other := range map[*running]*running{a: b, b: a} {
		await(t, "advice", func() bool {
			return n.newAdvisor().Current() == "the node at "+other.Address()+" is also named debian-9000; restart one of the two with a different --name"
		})
	}
}

func TestTheBannerPromisesWhatHolds(t *testing.T) {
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

func TestNoLineOfANodeNamesAKey(t *testing.T) {
	out, log := webtest.Log(hclog.Info)
	n := newNode(Config{Logger: log})
	for _, of := range []hclog.Logger{n.logger, n.logger.Named("disk"), n.cfg.Logger.Named("http"), n.cfg.Logger.With("error", "key Secret: bad")} {
		of.Warn("request", "key", "Secret", "error", errors.New("put: open data/keys/2c/Secret: is a directory"))
	}
	if got := out.Take(t); len(got) != 4 || strings.Contains(fmt.Sprint(got), "Secret") {
		t.Errorf("got %v, want four lines without the key", got)
	}
}
