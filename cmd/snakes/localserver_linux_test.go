package main

import (
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

const localToken = "the-token-of-the-local-node"

// newEchoServer returns an unstarted server that responds with the URL and the credentials of a request.
func newEchoServer(t *testing.T, host string) *httptest.Server {
	listener, err := net.Listen("tcp", host+":0")
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Skipf("this machine lacks a second loopback address: %v", err)
	}
	cluster.Must(t, err)
	echo := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Snakes-Node", "echo")
		fmt.Fprint(w, r.URL, " ", r.Header.Get("Authorization"))
	}
	s := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(echo)}}
	t.Cleanup(s.Close)
	return s
}

// findPackaged returns commands that have found s through the options of the package. more has
// further lines of the options.
func findPackaged(t *testing.T, s *httptest.Server, more ...string) *remoteCommands {
	root := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(root, name)
		cluster.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		cluster.Must(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	at := s.Listener.Addr().(*net.TCPAddr)
	options := fmt.Sprintf("SNAKES_BIND=%s\nSNAKES_PORT=%d\nSNAKES_TOKEN_FILE=%s\n", at.IP, at.Port, write("tokens", "admin "+localToken))
	if s.TLS != nil {
		options += "SNAKES_TLS_CERT=" + write("cert", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
	}
	write(packageOptions, options+"\n"+strings.Join(more, "\n"))
	r := newRemoteCommands(program{getenv: func(string) string { return "" }})
	local, err := r.findLocalServer(t.Context(), root)
	cluster.Must(t, err)
	r.local = local
	return r
}

func fetchEcho(t *testing.T, r *remoteCommands, server, path string) string {
	c, err := r.newClient(server)
	cluster.Must(t, err)
	defer c.Close()
	body, err := c.Raw(t.Context(), path)
	if err != nil {
		return err.Error()
	}
	return string(body)
}

func TestTheLocalTokenGoesOnlyToTheLocalNode(t *testing.T) {
	own, other := newEchoServer(t, "127.0.0.1"), newEchoServer(t, "127.0.0.1")
	own.Start()
	other.Start()
	r := findPackaged(t, own)
	relayed := "/-/members?address=" + strings.Replace(other.Listener.Addr().String(), ":", "%3A", 1)
	for _, c := range [][3]string{
		{r.local.url.String(), "/key", "/key Bearer " + localToken},
		{other.URL, "/key", "/key "},
		{other.URL, "/-/members", relayed + " Bearer " + localToken},
	} {
		if got := fetchEcho(t, r, c[0], c[1]); got != c[2] {
			t.Errorf("%s%s: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
	if r.token != "" || r.rejectLocalToken() == nil {
		t.Error("commands with connections of their own would use the token")
	}
}

func TestTheLocalTokenNeedsAListenerOfTheNodesUser(t *testing.T) {
	s := newEchoServer(t, "127.0.0.1")
	s.Start()
	r := findPackaged(t, s)
	if os.Chown(r.local.tokenFile, os.Geteuid()+1, -1) != nil {
		r.local.tokenFile = "/" // belongs to root, which this process is not
	}
	if got := fetchEcho(t, r, s.URL, "/key"); !strings.Contains(got, "was not sent: the server belongs to user") {
		t.Errorf("got %q", got)
	}
}

func TestTheLocalNodeIsVerifiedByANameInItsCertificate(t *testing.T) {
	s := newEchoServer(t, "127.0.0.2") // the certificate does not cover this address
	s.StartTLS()
	r := findPackaged(t, s)
	if got := fetchEcho(t, r, r.local.url.String(), "/key"); got != "/key Bearer "+localToken {
		t.Errorf("got %q", got)
	}
	r.local.tls.RootCAs = nil
	if got := fetchEcho(t, r, r.local.url.String(), "/key"); !strings.Contains(got, "failed to verify") {
		t.Errorf("with an untrusted certificate: got %q", got)
	}
}

func TestTheLocalNodeIsVerifiedByItsCA(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ca.key")
	other := filepath.Join(t.TempDir(), "ca.key")
	p := program{stderr: t.Output()}
	cluster.Must(t, p.createAuthority(file, nil, ""))
	cluster.Must(t, p.createAuthority(other, nil, ""))
	ca, err := certs.LoadAuthority(file)
	cluster.Must(t, err)
	certificate, err := ca.Current([]string{"127.0.0.1"})
	cluster.Must(t, err)
	s := newEchoServer(t, "127.0.0.1")
	s.TLS = &tls.Config{Certificates: []tls.Certificate{*certificate}}
	s.StartTLS()
	check := func(file, want string) {
		t.Helper()
		r := findPackaged(t, s, "SNAKES_TLS_CERT=", "SNAKES_TLS_CA_KEY="+file)
		c, err := r.newClient(r.local.url.String())
		cluster.Must(t, err)
		defer c.Close()
		body, err := c.Raw(t.Context(), "/key")
		if got := string(body) + r.local.advise(err); !strings.Contains(got, want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	check(file, localToken)
	check(other, "checked against "+certs.PublicAuthorityFile(other))
	cluster.Must(t, os.Rename(file, other))
	check(other, localToken) // its ca.pem is outdated
	check(file, localToken)  // only ca.pem is readable
	cluster.Must(t, os.Remove(certs.PublicAuthorityFile(file)))
	check(file, "Cannot use the local node's certificate: open "+file)
}

func TestTheLocalAddressIsTheConfiguredOne(t *testing.T) {
	type settings = map[string]string
	for _, row := range []struct {
		env, options settings
		want         string // empty for an error
	}{
		{nil, nil, "127.0.0.1:9000"},
		{settings{"SNAKES_PORT": "9001"}, settings{"SNAKES_PORT": "9002"}, "127.0.0.1:9001"},
		{nil, settings{"SNAKES_PORT": "9002", "SNAKES_BIND": "0.0.0.0"}, "127.0.0.1:9002"},
		{settings{"SNAKES_BIND": "[::1]"}, nil, "[::1]:9000"},
		{settings{"SNAKES_PORT": "tcp://10.0.0.1:6379"}, nil, "127.0.0.1:9000"},
		{settings{"SNAKES_PORT": "90001"}, nil, ""},
		{settings{"SNAKES_PORT": "0"}, nil, ""},
		{nil, settings{"SNAKES_PORT": "9001 # staging"}, ""},
	} {
		got, err := program{getenv: func(name string) string { return row.env[name] }}.findLocalAddress(row.options)
		if got != row.want || (err != nil) != (row.want == "") {
			t.Errorf("%v and %v: got %q and %v, want %q", row.env, row.options, got, err, row.want)
		}
	}
}

func TestAnUnusableLocalTokenIsExplained(t *testing.T) {
	s := newEchoServer(t, "127.0.0.1")
	s.Start()
	empty := filepath.Join(t.TempDir(), "tokens.txt")
	cluster.Must(t, os.WriteFile(empty, nil, 0o600))
	unauthorized := &client.Error{Code: "unauthorized"}
	r := findPackaged(t, s)
	s.Close()
	c, err := r.newClient(r.local.url.String())
	cluster.Must(t, err)
	defer c.Close()
	_, stopped := c.Raw(t.Context(), "/key")
	for want, got := range map[string]string{
		empty + " contains no token. Restore": findPackaged(t, s, "SNAKES_TOKEN_FILE="+empty).local.advise(unauthorized),
		"with sudo":                           (&localServer{tokenErr: fs.ErrPermission}).advise(unauthorized),
		"$ sudo snakes status --token-file " + r.local.tokenFile: r.local.advise(stopped),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
