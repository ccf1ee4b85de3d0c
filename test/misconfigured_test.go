//go:build e2e

package test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

const productionToken = "the-admin-token-of-production"

// production is a cluster that is configured like the production set-up in the manual. Each node has its own machine.
type production struct {
	*cluster.Cluster
	t   *testing.T
	dir string
	ca  *authority
	env []string
}

func startProduction(t *testing.T) *production {
	c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
	p := &production{Cluster: c, t: t, dir: t.TempDir(), ca: newAuthority(t)}
	for name, text := range map[string]string{
		"secret":     "the-current-secret-of-production",
		"old-secret": "an-outdated-secret-of-production",
		"tokens":     "admin " + productionToken,
		"old-tokens": "admin " + productionToken + "\nwrite a-token-that-was-revoked db=1 max-size=1MiB evict=true",
	} {
		must(t, os.WriteFile(p.path(name), []byte(text), 0o600))
	}
	var seeds []string
	var ips []net.IP
	for _, n := range c.Nodes() {
		seeds = append(seeds, n.Addr())
		ips = append(ips, net.ParseIP(n.Host))
	}
	p.ca.sign(1, p.path("old-cert"), p.path("old-key"), ips[:2]...)
	p.ca.sign(2, p.path("cert"), p.path("key"), ips...)
	p.env = p.variables("JOIN=" + strings.Join(seeds, ",") + " ATOMIC_DB=0-15 KEYS=any SECRET_FILE=@secret " +
		"TOKEN_FILE=@tokens TLS_CERT=@cert TLS_KEY=@key BACKUP_TO=@backups")
	for _, n := range c.Nodes() {
		n.Env = p.env
		n.Start()
	}
	p.awaitOutput("All 3 members", "status", "--wait", "alive=3")
	p.awaitOutput("databases: 0-15", "status", "--wait", "atomic=0-15")
	p.awaitResponse(c.Node(0), "PUT", "/1/lock", "20")
	return p
}

func (p *production) path(name string) string { return filepath.Join(p.dir, name) }

// variables expands a list such as "KEYS=any TLS_KEY=@key", in which @ is the directory of the files.
func (p *production) variables(list string) (env []string) {
	for word := range strings.FieldsSeq(list) {
		env = append(env, "SNAKES_"+strings.Replace(word, "@", p.dir+"/", 1))
	}
	return env
}

// install replaces the last machine. As with the package, its node first runs without a configuration.
func (p *production) install() *cluster.Node {
	n := p.Node(2)
	n.KillIfRunning()
	n.Wipe()
	n.Env = nil
	n.Port++ // the members cannot reach a node that listens only on localhost either
	n.Start()
	n.Stop()
	n.Port--
	return n
}

// launch starts n with the variables of the members, overridden by changes.
func (p *production) launch(n *cluster.Node, changes string) {
	n.Env = slices.Concat(p.env, p.variables(changes))
	n.Launch()
}

// send returns the status and the body of a response, or the error. The body of the request is the node's name.
func (p *production) send(n *cluster.Node, method, path string) string {
	scheme := "https://"
	if slices.Contains(n.Env, "SNAKES_TLS_CERT=") {
		scheme = "http://"
	}
	r, err := http.NewRequest(method, scheme+n.Addr()+path, strings.NewReader(n.Name))
	must(p.t, err)
	r.Header.Set("Authorization", "Bearer "+productionToken)
	config := &tls.Config{RootCAs: p.ca.trusts().RootCAs, ServerName: "localhost"}
	transport := &http.Transport{DialContext: n.Dial, TLSClientConfig: config, DisableKeepAlives: true}
	response, err := (&http.Client{Transport: transport, Timeout: 15 * time.Second}).Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return fmt.Sprintf("%d %s %v", response.StatusCode, body, err)
}

// awaitResponse waits for a response that starts with prefix and contains all parts.
func (p *production) awaitResponse(n *cluster.Node, method, path, prefix string, parts ...string) {
	p.t.Helper()
	p.Await(time.Minute, fmt.Sprint(method, " ", path, ": ", prefix, parts), func() error {
		got := p.send(n, method, path)
		if !strings.HasPrefix(got, prefix) || slices.ContainsFunc(parts, func(s string) bool { return !strings.Contains(got, s) }) {
			return errors.New(got)
		}
		return nil
	})
}

// awaitOutput repeats a command against the first member until its output contains want, and returns the output.
func (p *production) awaitOutput(want string, args ...string) (out string) {
	p.t.Helper()
	args = append(args, "--server", "https://"+p.Node(0).Addr(), "--cacert", p.ca.file, "--token-file", p.path("tokens"))
	p.Await(time.Minute, want, func() error {
		out, _ = p.Node(0).Exec(cluster.Binary(p.t), args...) // the output has any error
		if !strings.Contains(out, want) {
			return errors.New(out)
		}
		return nil
	})
	return out
}

func TestAMisconfiguredReplacementJoinsCorrectlyOrServesNothing(t *testing.T) {
	t.Parallel()
	p := startProduction(t)
	for _, row := range []struct {
		changes    string
		firewall   bool
		exits      string // the node exits with this message
		waits      string // the node serves no key, for this reason
		isExcluded bool   // it also rejects w=1
		warning    string // the code in the status
		isSeparate bool   // the node starts a cluster of its own
	}{
		{changes: ""},
		{changes: "ATOMIC_DB="},
		{changes: "BACKUP_TO=", warning: "backup-settings"},
		{changes: "KEYS=", warning: "settings-differ"},
		{changes: "TLS_CERT= TLS_KEY=", warning: "settings-differ"},
		{changes: "TLS_CERT=@old-cert TLS_KEY=@old-key", warning: "certificate-mismatch"},
		{changes: "TOKEN_FILE= OPEN_TO_CLIENTS=true", warning: "settings-differ"},
		{changes: "TLS_CERT=", exits: "--tls-cert"},
		{changes: "TLS_KEY=", exits: "--tls-key"},
		{changes: "TLS_CERT=@no-cert", exits: "no-cert"},
		{changes: "TLS_KEY=@no-key", exits: "no-key"},
		{changes: "TLS_KEY=@old-key", exits: "does not match"},
		{changes: "SECRET_FILE=", exits: "--secret-file"},
		{changes: "SECRET_FILE=@no-secret", exits: "no-secret"},
		{changes: "TOKEN_FILE=", exits: "--token-file"},
		{changes: "TOKEN_FILE= TLS_CERT= TLS_KEY=", exits: "--token-file"},
		{changes: "TOKEN_FILE=@no-tokens", exits: "no-tokens"},
		{changes: "SECRET_FILE=@old-secret", waits: "different cluster secret"},
		{changes: "TOKEN_FILE=@old-tokens", waits: "match those of no member", isExcluded: true},
		{changes: "JOIN=" + p.Node(0).Host + ":9001", waits: "connection refused"},
		{firewall: true, waits: "firewall"},
		{changes: "JOIN=", warning: "two-clusters", isSeparate: true},
	} {
		t.Logf("%+v", row)
		n := p.install()
		if row.firewall {
			p.Cut([]int{0, 1}, []int{2})
		}
		logged := len(n.Log())
		p.launch(n, row.changes)
		switch {
		case row.exits != "":
			if code := n.AwaitExit(time.Minute); code == 0 || !strings.Contains(n.Log()[logged:], row.exits) {
				t.Errorf("got the exit code %d after:\n%s", code, n.Log()[logged:])
			}
		case row.waits != "":
			p.awaitResponse(n, "GET", "/-/ready", "503", row.waits)
			writes := []string{"/key", "/1/lock", "/1/lock?w=1"}
			if row.isExcluded {
				writes = append(writes, "/key?w=1")
			}
			for _, path := range writes {
				if got := p.send(n, "PUT", path); !strings.HasPrefix(got, "503") {
					t.Errorf("PUT %s: got %s", path, got)
				}
			}
			if got := p.send(n, "GET", "/1/lock?r=1"); strings.HasPrefix(got, "200") {
				t.Errorf("GET: got %s", got)
			}
		case !row.isSeparate:
			p.awaitResponse(n, "GET", "/-/ready", "200")
			p.awaitResponse(n, "GET", "/1/lock", "200 n0")
			if out := p.awaitOutput("OK  All 3 members", "status"); row.warning == "" && strings.Contains(out, "differs") {
				t.Errorf("got a needless warning:\n%s", out)
			}
		}
		if row.warning != "" {
			p.awaitOutput(`"code":"`+row.warning, "status", "-o", "json")
		}
		p.Heal()
	}
	p.awaitResponse(p.Node(0), "GET", "/1/lock", "200 n0")
}

func TestAnonymousWritesBeforeJoiningBecomeConflicts(t *testing.T) {
	t.Parallel()
	p := startProduction(t)
	p.awaitResponse(p.Node(0), "PUT", "/owner", "20")
	n := p.install()
	p.launch(n, "TOKEN_FILE= SECRET_FILE= TLS_CERT= TLS_KEY=") // the test's nodes have --insecure
	p.awaitResponse(n, "PUT", "/owner?w=1", "20")
	p.awaitResponse(n, "PUT", "/added?w=1", "20")
	n.Kill()
	p.launch(n, "")
	p.awaitResponse(n, "GET", "/-/ready", "200")
	p.awaitOutput("owner", "conflicts")
	p.awaitResponse(n, "GET", "/owner", "200 n0")
	p.awaitResponse(n, "GET", "/added", "404")

	// A member does not restart without its tokens either.
	n.Stop()
	p.launch(n, "TOKEN_FILE=")
	if code := n.AwaitExit(time.Minute); code != 2 {
		t.Errorf("got the exit code %d, want 2", code)
	}
}

func TestTheSentinelMasterIsAMemberThatClientsCanVerify(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "redis-cli")
	p := startProduction(t)
	// The first node to restart becomes the most senior member.
	for i, changes := range slices.Backward([]string{"", "", "TLS_CERT=@old-cert TLS_KEY=@old-key"}) {
		p.Node(i).Stop()
		p.launch(p.Node(i), changes)
		p.awaitResponse(p.Node(i), "GET", "/-/ready", "200")
	}
	p.Await(time.Minute, "a master with a valid certificate", func() error {
		out, err := p.Node(0).Exec("redis-cli", "-h", p.Node(0).Host, "-p", "9000", "--tls", "--cacert", p.ca.file,
			"-a", productionToken, "sentinel", "masters")
		if !strings.Contains(out, p.Node(0).Host) && !strings.Contains(out, p.Node(1).Host) {
			return fmt.Errorf("got %q, %v", out, err)
		}
		return nil
	})
}
