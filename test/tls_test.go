//go:build e2e

package test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// authority is a certificate authority for servers on this machine.
type authority struct {
	t    *testing.T
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	file string // its own certificate
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "authority of a test"}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	must(t, err)
	cert, err := x509.ParseCertificate(der)
	must(t, err)
	a := &authority{t: t, cert: cert, key: key, file: filepath.Join(t.TempDir(), "ca.pem")}
	writePEM(t, a.file, "CERTIFICATE", der)
	return a
}

func writePEM(t *testing.T, file, kind string, der []byte) {
	t.Helper()
	must(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
}

// sign writes a certificate with this serial number and its key.
func (a *authority) sign(serial int64, certFile, keyFile string, more ...net.IP) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(a.t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: "a node"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		DNSNames: []string{"localhost"}, IPAddresses: append([]net.IP{net.IPv4(127, 0, 0, 1)}, more...), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, &key.PublicKey, a.key)
	must(a.t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	must(a.t, err)
	writePEM(a.t, keyFile, "PRIVATE KEY", keyDER)
	writePEM(a.t, certFile, "CERTIFICATE", der)
}

// trusts returns the TLS configuration of a client that trusts the authority.
func (a *authority) trusts() *tls.Config {
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return &tls.Config{RootCAs: pool}
}

// client returns a client that trusts the authority and opens a connection for each request.
func (a *authority) client() *http.Client {
	return &http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: a.trusts(), ForceAttemptHTTP2: true}}
}

// serial returns the serial number of the certificate that a node uses.
func (a *authority) serial(n *cluster.Node) (int64, error) {
	conn, err := tls.Dial("tcp", n.Addr(), a.trusts())
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].SerialNumber.Int64(), nil
}

func (a *authority) awaitSerial(c *cluster.Cluster, n *cluster.Node, want int64) {
	a.t.Helper()
	c.Await(time.Minute, fmt.Sprintf("certificate %d", want), func() error {
		if got, err := a.serial(n); err != nil || got != want {
			return fmt.Errorf("got %d, %v", got, err)
		}
		return nil
	})
}

// overTLS sends a request to a node and returns the status and the body.
func overTLS(client *http.Client, n *cluster.Node, method, path, body string) (int, string, error) {
	r, err := http.NewRequest(method, "https://"+n.Addr()+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	answer, err := client.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return answer.StatusCode, string(text), err
}

// startTLS starts nodes with a secret, a certificate each that the authority has signed, and args.
func startTLS(t *testing.T, a *authority, nodes int, args ...string) (c *cluster.Cluster, certFile, keyFile string) {
	t.Helper()
	c = cluster.New(t, cluster.Options{Nodes: nodes, Args: args})
	dir := t.TempDir()
	certFile, keyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	a.sign(100, certFile, keyFile)
	for i, n := range c.Nodes() {
		giveSecret(t, n, oldSecret)
		n.Args = append(n.Args, "--tls-cert", certFile, "--tls-key", keyFile)
		if i == 0 {
			n.Start()
		} else {
			n.Start("--join", "https://"+c.Node(0).Addr())
		}
	}
	client := a.client()
	c.Await(time.Minute, "all are members", func() error {
		status, text, err := overTLS(client, c.Node(0), "GET", "/-/members", "")
		if want := fmt.Sprintf(`"known":%d,"alive":%d,`, nodes, nodes); err != nil || status != 200 || !strings.Contains(text, want) {
			return fmt.Errorf("got %d %s, %v", status, text, err)
		}
		return nil
	})
	return c, certFile, keyFile
}

func TestClientsComeByTLSOnTheSamePort(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	c, _, _ := startTLS(t, a, 3)
	n := c.Node(1)
	client := a.client()
	c.Await(time.Minute, "a write by all, which takes that all are synced", func() error {
		if status, text, err := overTLS(client, n, "PUT", "/foo?w=all", "over TLS"); status != 201 || err != nil {
			return fmt.Errorf("got %d %s, %v", status, text, err)
		}
		return nil
	})
	if status, text, err := overTLS(client, c.Node(2), "GET", "/foo?r=all", ""); status != 200 || text != "over TLS" || err != nil {
		t.Errorf("GET: got %d %q, %v; want 200", status, text, err)
	}
	for version, want := range map[uint16]bool{tls.VersionTLS11: false, tls.VersionTLS12: true, tls.VersionTLS13: true} {
		config := a.trusts()
		config.MinVersion, config.MaxVersion = version, version
		conn, err := tls.Dial("tcp", n.Addr(), config)
		if err == nil {
			must(t, conn.Close())
		}
		if (err == nil) != want {
			t.Errorf("%s: got %v, want it taken: %v", tls.VersionName(version), err, want)
		}
	}

	plain := n.Do("GET", "/foo", "")
	if err := plain.Expect(400, "Client sent an HTTP request to an HTTPS server.\n"); err != nil || !strings.HasPrefix(plain.Header.Get("Content-Type"), "text/plain") {
		t.Errorf("plain HTTP: %v, content type %q", err, plain.Header.Get("Content-Type"))
	}
	must(t, n.Do("POST", "/-/peer/fetch", "\x03foo", "Snakes-Protocol: 1").Expect(400))
	if status, text, err := overTLS(client, n, "POST", "/-/peer/fetch", "\x03foo"); status != 403 || err != nil {
		t.Errorf("a client at the path of nodes: got %d %s, %v; want 403", status, text, err)
	}
}

func TestRedisClientsComeByTLSOnTheSamePort(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	c, _, _ := startTLS(t, a, 1)
	n := c.Node(0)
	secure, err := tls.Dial("tcp", n.Addr(), a.trusts())
	must(t, err)
	plain, err := net.Dial("tcp", n.Addr())
	must(t, err)
	for _, row := range []struct {
		conn       net.Conn
		sent, want string
	}{
		{secure, "*3\r\n$3\r\nSET\r\n$3\r\nfoo\r\n$1\r\n1\r\n*2\r\n$3\r\nGET\r\n$3\r\nfoo\r\n*1\r\n$4\r\nQUIT\r\n", "+OK\r\n$1\r\n1\r\n+OK\r\n"},
		{plain, "*2\r\n$3\r\nGET\r\n$3\r\nfoo\r\n", "-ERR this node requires TLS: use rediss:// instead of redis://\r\n"},
	} {
		must(t, row.conn.SetDeadline(time.Now().Add(time.Minute)))
		_, err := io.WriteString(row.conn, row.sent)
		must(t, err)
		if got, err := io.ReadAll(row.conn); string(got) != row.want || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, row.want)
		}
		must(t, row.conn.Close())
	}
}

func TestCommandsTrustWhomTheyAreTold(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	c, certFile, _ := startTLS(t, a, 1)
	run := func(env []string, args ...string) (int, string) {
		// While other tests run, a handshake can take seconds.
		cmd := exec.Command(cluster.Binary(t), append(args, "--timeout", "30s")...)
		cmd.Env = append(os.Environ(), append(env, "SNAKES_SERVER=https://"+c.Node(0).Addr())...)
		out, err := cmd.CombinedOutput()
		if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
			t.Fatal(err)
		}
		return cmd.ProcessState.ExitCode(), string(out)
	}
	for _, row := range []struct {
		env  []string
		args []string
		code int
		says string
	}{
		{nil, []string{"put", "foo", "some value", "--cacert", a.file}, 0, ""},
		{[]string{"SNAKES_CACERT=" + a.file}, []string{"get", "foo"}, 0, "some value"},
		// The server's own certificate also works as the CA.
		{nil, []string{"get", "foo", "--cacert", certFile}, 0, "some value"},
		{nil, []string{"bench", "--yes", "--duration", "100ms", "--keys", "10", "--workload", "get", "--cacert", a.file}, 0, ""},
		{nil, []string{"get", "foo"}, 5, "certificate"},
		{nil, []string{"get", "foo", "--cacert", "/nowhere.pem"}, 2, "--cacert"},
		{nil, []string{"get", "foo", "--cacert", "tls_test.go"}, 2, "no PEM certificate"},
	} {
		if code, out := run(row.env, row.args...); code != row.code || !strings.Contains(out, row.says) {
			t.Errorf("%v %v: got %d %q, want %d and %q", row.env, row.args, code, out, row.code, row.says)
		}
	}

	line := regexp.MustCompile(`(?m)^  try +(curl .*)$`).FindStringSubmatch(c.Node(0).Log())
	if line == nil || !strings.Contains(line[1], "https://") {
		t.Fatalf("the node shows no line to try with https:\n%s", c.Node(0).Log())
	}
	cluster.NeedPrograms(t, "curl")
	if out, err := exec.Command("sh", "-c", line[1]+" -s -o /dev/null -w '%{http_code}'").CombinedOutput(); err != nil || string(out) != "201" {
		t.Errorf("%s: got %q, %v; want 201", line[1], out, err)
	}
}

// The command asks the other members whether the node has left. It must use TLS for them too, with
// the same certificates and token.
func TestLeaveAsksOtherMembersByTLS(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	c, _, _ := startTLS(t, a, 3, "--log-level", "debug")
	n := c.Node(2)
	c.Await(time.Minute, "a node that may leave", func() error {
		if status, text, err := overTLS(a.client(), n, "GET", "/-/ready", ""); err != nil || status != 200 {
			return fmt.Errorf("got %d %s, %v", status, text, err)
		}
		return nil
	})
	plain := func(n *cluster.Node) int { return strings.Count(n.Log(), "plain HTTP on a TLS port") }
	// Count the messages that were logged before the command runs.
	before := map[*cluster.Node]int{c.Node(0): plain(c.Node(0)), c.Node(1): plain(c.Node(1))}
	cmd := exec.Command(cluster.Binary(t), "leave", "--yes", "--server", "https://"+n.Addr(), "--cacert", a.file)
	cmd.Env = append(os.Environ(), "SNAKES_TOKEN=only-for-tls")
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "n2 has left; the cluster has 2 members") {
		t.Errorf("leave: got %v, %q", err, out)
	}
	if code := n.AwaitExit(time.Minute); code != 0 {
		t.Errorf("the node ended with exit code %d, want 0", code)
	}
	for _, other := range others(c, n) {
		if asked := plain(other) - before[other]; asked > 0 {
			t.Errorf("%s was asked %d times in the clear", other, asked)
		}
	}
}

func TestACertificateIsReplacedWithoutAStop(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	c, certFile, keyFile := startTLS(t, a, 1)
	n := c.Node(0)
	a.awaitSerial(c, n, 100)
	a.sign(101, certFile, keyFile)
	a.awaitSerial(c, n, 101)

	must(t, os.WriteFile(certFile, []byte("no certificate"), 0o600))
	n.HangUp()
	c.Await(time.Minute, "the log says that it is none", func() error {
		if !strings.Contains(n.Log(), "cannot reload the certificate") {
			return errors.New("not yet")
		}
		return nil
	})
	a.awaitSerial(c, n, 101)
	a.sign(102, certFile, keyFile)
	n.HangUp()
	a.awaitSerial(c, n, 102)
	n.Restart()
	a.awaitSerial(c, n, 102)
}

// All containers use the same health check command, whatever authentication their nodes require. It
// must pass on a node that is not ready, so that the node is not restarted.
func TestHealthCheckNeedsNeitherCertificateNorToken(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	c := cluster.New(t, cluster.Options{Nodes: 1})
	dir := t.TempDir()
	certFile, keyFile, tokens := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "tokens.txt")
	a.sign(100, certFile, keyFile)
	must(t, os.WriteFile(tokens, []byte("admin M8hJ0iQ1vS7n4uFz6LkTtRxPp3aGdWeB\n"), 0o600))
	n := c.Node(0)
	giveSecret(t, n, oldSecret)
	n.Start("--tls-cert", certFile, "--tls-key", keyFile, "--token-file", tokens, "--join", "127.0.0.1:1")
	for _, server := range []string{n.Addr(), "https://" + n.Addr()} {
		if out, err := runSnakes(t, "healthy", "--server", server); err != nil || out != "" {
			t.Errorf("%s: got %q, %v; want 0", server, out, err)
		}
	}
	if out, err := runSnakes(t, "status", "-q", "--server", "https://"+n.Addr(), "--cacert", a.file); err == nil {
		t.Errorf("ready: got 0 %s, want another exit code: it reaches no member", out)
	}
	n.Kill()
	if _, err := runSnakes(t, "healthy", "--server", n.Addr()); err == nil {
		t.Error("without a node: got 0")
	}
}

// The check sends its token over TLS with the Redis protocol, as it does with HTTP.
func TestACheckByRedisCommandsShowsItsToken(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	c := cluster.New(t, cluster.Options{Nodes: 1})
	dir := t.TempDir()
	certFile, keyFile, tokens := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "tokens.txt")
	a.sign(100, certFile, keyFile)
	must(t, os.WriteFile(tokens, []byte("write M8hJ0iQ1vS7n4uFz6LkTtRxPp3aGdWeB\n"), 0o600))
	n := c.Node(0)
	giveSecret(t, n, oldSecret)
	n.Start("--tls-cert", certFile, "--tls-key", keyFile, "--token-file", tokens)
	var out string
	c.Await(time.Minute, "a check", func() (err error) {
		out, err = runSnakes(t, "check", "--redis", "--for", "3s", "--load", "100", "--server", "https://"+n.Addr(), "--cacert", a.file, "--token-file", tokens)
		return err
	})
	if !strings.HasPrefix(out, "OK ") {
		t.Errorf("got %q", out)
	}
}
