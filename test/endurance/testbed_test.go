//go:build system && linux

package endurance

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

func TestMain(m *testing.M) {
	volume.PrivateMounts()
	os.Exit(cluster.Main(m))
}

const (
	lastMember = 2
	replica    = 3

	tokenSuffix = "-0123456789abcdef0123456789abcdef"
	adminToken  = "admin" + tokenSuffix

	// timeout is the client timeout that the manual recommends.
	timeout = 10 * time.Second
	// patience is the limit for anything that must happen eventually.
	patience = 2 * time.Minute
)

// build returns a binary with a 128th of the usual index, whose clock is off by $CLOCK_OFFSET.
func build(t *testing.T) string {
	const path = "node/node.go"
	source := readFile(t, "../../"+path)
	for anchor, statement := range map[string]string{
		"cfg = cfg.withDefaults()":       "cfg.Now = shiftedNow",
		"n.limits = n.budget.NewLimits(": "n.budget.Index /= 128",
	} {
		if strings.Count(source, anchor) != 1 {
			t.Fatalf("%s must contain %q exactly once", path, anchor)
		}
		source = strings.Replace(source, anchor, statement+"\n"+anchor, 1)
	}
	return cluster.BuildWithOverlay(t, map[string]string{
		path:                   source,
		"node/shiftedclock.go": readFile(t, "testdata/clock.go"),
	})
}

// testbed is a cluster in the recommended configuration. Each node has its own network and file system.
type testbed struct {
	*cluster.Cluster
	t                            *testing.T
	binary, certificate, backups string
	adminFile                    string
	tls                          *tls.Config
	volumes                      []*volume.Volume
	clients                      []*client.Client
}

// newVolume returns a tmpfs, or an ext4 file system if it must fail or hang. Syncs on a loop device take
// much more CPU time.
func newVolume(t *testing.T, needsExt4 bool, size int64) *volume.Volume {
	if needsExt4 {
		return volume.New(t, volume.Kind{Type: "ext4", Mount: "errors=remount-ro", InMemory: true}, size)
	}
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", size)); err != nil {
		cluster.SkipMissing(t, "cannot mount a tmpfs: %v", err)
	}
	t.Cleanup(func() { cluster.Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return &volume.Volume{Dir: dir}
}

// startTestbed starts a cluster that is prepared for the fault of r.
func startTestbed(t *testing.T, binary string, r row) *testbed {
	cluster.NeedPrograms(t, "openssl", "nft")
	b := &testbed{t: t, binary: binary, backups: t.TempDir(), adminFile: writeFile(t, adminToken)}
	key := b.createCertificate()
	lines := "admin " + adminToken + "\n"
	for db, name := range applications {
		lines += fmt.Sprintf("write %s name=%s db=%s evict=%t\n", name+tokenSuffix, name, db, db == cacheDB)
	}
	tokens := writeFile(t, lines)
	for i := range replica + 1 {
		size := int64(400 << 20)
		if r.heal != nil && i == r.node {
			size = 160 << 20
		}
		b.volumes = append(b.volumes, newVolume(t, r.needsExt4 && i == r.node, size))
	}
	b.Cluster = cluster.New(t, cluster.Options{
		Nodes: replica + 1, Network: cmp.Or(r.network, cluster.Namespaces), Secret: true,
		Binary: binary, Env: []string{"GOMEMLIMIT=1GiB"},
		Args: []string{
			"--token-file", tokens, "--tls-cert", b.certificate, "--tls-key", key,
			"--backup-to", b.backups, "--backup-interval", "20s",
			"--tombstone-age", "2s", "--checkpoint-size", "16MiB",
		},
	})
	b.Node(replica).Args = []string{"--replica"}
	for i, n := range b.Nodes() {
		n.Data = filepath.Join(b.volumes[i].Dir, "data")
		for _, seed := range b.Nodes()[:replica] {
			n.Args = append(n.Args, "--join", seed.Addr())
		}
		if r.network == cluster.Relayed {
			tuneRelayedLink(t, n)
		}
		n.Launch()
		b.clients = append(b.clients, b.newClient(n))
	}
	b.awaitHealthy()
	carts := b.connect(0, cartDB)
	b.Await(patience, "a database above 15 is created while all nodes are up", func() error {
		_, err := carts.do("EXISTS", "key")
		return err
	})
	return b
}

// tuneRelayedLink enables jumbo frames, which save the relay CPU time.
func tuneRelayedLink(t *testing.T, n *cluster.Node) {
	_, err := n.Exec("ip", "link", "set", "eth0", "mtu", "9000")
	cluster.Must(t, err)
}

// createCertificate creates a self-signed certificate for all nodes, and returns the path of its key.
func (b *testbed) createCertificate() (key string) {
	key = writeFile(b.t, "")
	b.certificate = writeFile(b.t, "")
	run(b.t, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
		"-days", "365", "-subj", "/CN=node", "-keyout", key, "-out", b.certificate,
		"-addext", "subjectAltName=IP:127.0.0.1,IP:10.77.0.1,IP:10.77.0.2,IP:10.77.0.3,IP:10.77.0.4")
	b.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	b.tls.RootCAs.AppendCertsFromPEM([]byte(readFile(b.t, b.certificate)))
	return key
}

func (b *testbed) newHTTPClient(n *cluster.Node) *http.Client {
	transport := &http.Transport{DialContext: n.Dial, TLSClientConfig: b.tls.Clone()}
	b.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

func (b *testbed) newClient(n *cluster.Node) *client.Client {
	c, err := client.New(client.Config{
		Servers: []string{"https://" + n.Addr()}, Token: adminToken, HTTPClient: b.newHTTPClient(n),
	})
	cluster.Must(b.t, err)
	return c
}

// awaitHealthy waits until every node is ready, sees three live members and serves a database.
func (b *testbed) awaitHealthy() {
	for i := range b.Nodes() {
		c := b.connect(i, "15")
		b.Await(patience, "the cluster is healthy", func() error {
			view, err := b.members(i)
			if err != nil || view.Alive != 3 || view.Known != 3 || len(view.Unready) > 0 {
				return fmt.Errorf("n%d sees %d of %d members: %v, %v", i, view.Alive, view.Known, view.Unready, err)
			}
			_, err = c.do("BRPOP", "empty", "0.01")
			return err
		})
	}
}

func (b *testbed) members(node int) (client.Members, error) {
	ctx, cancel := context.WithTimeout(b.t.Context(), timeout)
	defer cancel()
	return b.clients[node].Members(ctx)
}

// awaitProblem waits until snakes status reports a problem whose code matches a pattern, and whose
// description contains all the given words.
func (b *testbed) awaitProblem(code string, words ...string) {
	n := b.Node(1)
	b.Await(patience, fmt.Sprintf("the status reports %s with %q", code, words), func() error {
		// The exit code is 1 for a degraded cluster.
		output, _ := n.Exec(b.binary, "status", "-o", "json",
			"--server", "https://"+n.Addr(), "--cacert", b.certificate, "--token-file", b.adminFile)
		var report struct{ Problems []verdict.Problem }
		if err := json.NewDecoder(strings.NewReader(output)).Decode(&report); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		for _, p := range report.Problems {
			if regexp.MustCompile(code).MatchString(string(p.Code)) && containsAll(p.What, words) {
				b.t.Logf("%s: %s", p.Code, p.What)
				return nil
			}
		}
		return fmt.Errorf("got %+v", report.Problems)
	})
}

func containsAll(text string, words []string) bool {
	for _, word := range words {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}

// connection is a Redis client that reconnects after an error. It is not safe for concurrent use.
type connection struct {
	bed  *testbed
	node *cluster.Node
	db   string
	conn *redis.Conn // nil while it is disconnected
}

func (b *testbed) connect(node int, db string) *connection {
	c := &connection{bed: b, node: b.Node(node), db: db}
	b.t.Cleanup(c.close)
	return c
}

func (c *connection) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

func (c *connection) open() error {
	conn, err := c.node.Dial(c.bed.t.Context(), "tcp", c.node.Addr())
	if err != nil {
		return err
	}
	c.conn = redis.NewConn(tls.Client(conn, c.bed.tls))
	token := cmp.Or(applications[c.db], "admin") + tokenSuffix
	if _, err := c.do("AUTH", token); err != nil {
		return err
	}
	_, err = c.do("SELECT", c.db)
	return err
}

// do sends a command and returns its reply. Without arguments, it only reads a reply.
func (c *connection) do(args ...string) (string, error) {
	if c.conn == nil {
		if err := c.open(); err != nil {
			return "", err
		}
	}
	var reply []byte
	err := c.conn.SetDeadline(time.Now().Add(timeout))
	if err == nil && len(args) > 0 {
		reply, err = c.conn.Do(args...)
	} else if err == nil {
		reply, err = c.conn.ReadReply()
	}
	if err != nil {
		c.close()
		return "", fmt.Errorf("%v in database %s of %s: %w", args[:min(1, len(args))], c.db, c.node, err)
	}
	return string(reply), nil
}

func run(t *testing.T, program string, args ...string) string {
	output, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, output)
	}
	return string(output)
}

func readFile(t *testing.T, path string) string {
	content, err := os.ReadFile(path)
	cluster.Must(t, err)
	return string(content)
}

func writeFile(t *testing.T, content string) (path string) {
	path = filepath.Join(t.TempDir(), "file")
	cluster.Must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}
