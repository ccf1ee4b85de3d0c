//go:build system

package container

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/x509roots/fallback/bundle"

	"github.com/protocol7/snakes/test/support/cluster"
)

const destination = "s3://backups/prod"

// startStorage starts an S3 server with HTTPS, and puts its certificate into the volume of the image
// in dir. It returns the environment for scheduled backups to that server.
func startStorage(t *testing.T, dir string) []string {
	t.Setenv("PATH", os.Getenv("PATH")+":"+source)
	address := cluster.StartRclone(t, "backups", "access", "secret")
	server := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address}))
	t.Cleanup(server.Close)
	const caFile = "/var/lib/snakes/ca.pem"
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	must(t, os.WriteFile(filepath.Join(dir, caFile), text, 0o644))
	return []string{
		"AWS_ENDPOINT_URL=" + server.URL, "AWS_CA_BUNDLE=" + caFile, "AWS_ACCESS_KEY_ID=access", "AWS_SECRET_ACCESS_KEY=secret",
		"SNAKES_BACKUP_TO=" + destination, "SNAKES_BACKUP_INTERVAL=1s", "SNAKES_BACKUP_KEEP=2",
	}
}

// checkBackups checks the backups of a node whose only key is greeting.
func checkBackups(t *testing.T, inside func(args ...string) *exec.Cmd) {
	snakes := func(args ...string) string {
		output, _ := inside(append([]string{"/usr/bin/snakes"}, args...)...).CombinedOutput()
		return string(output)
	}
	cluster.Await(t, time.Minute, "retention to remove the first backup", func() error {
		if list := snakes("backups", destination); strings.Count(list, "-1keys") < 2 || strings.Contains(list, "-000001-") {
			return fmt.Errorf("got %s", list)
		}
		return nil
	})
	snakes("delete", "greeting")
	cluster.Await(t, time.Minute, "the restore", func() error {
		// Retention keeps the last backup with the key.
		for line := range strings.Lines(snakes("backups", destination)) {
			if strings.Contains(line, "-1keys") && strings.Contains(
				snakes("restore", destination+"/"+strings.Fields(line)[3], "--as-new", "--yes"), "restored 1 of") {
				return nil
			}
		}
		return errors.New("no backup has the deleted key")
	})
	// No test server can have a valid public certificate. But the error for an invalid one mentions a
	// candidate authority only if the client has the root that the certificate names.
	if got := snakes("backups", destination+"?endpoint="+serveInvalidCertificate(t)); !strings.Contains(got, "candidate authority") {
		t.Errorf("the image lacks the public CA certificates: %s", got)
	}
}

// serveInvalidCertificate returns the URL of a server whose self-signed certificate names a public
// root as its issuer.
func serveInvalidCertificate(t *testing.T) string {
	issuer := new(x509.Certificate)
	for root := range bundle.Roots() {
		parsed, err := x509.ParseCertificate(root.Certificate)
		must(t, err)
		issuer.RawSubject = parsed.RawSubject
	}
	public, private, err := ed25519.GenerateKey(rand.Reader)
	must(t, err)
	leaf := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, leaf, issuer, public, private)
	must(t, err)
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL
}
