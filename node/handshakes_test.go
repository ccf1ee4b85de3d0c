package node

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestRejectedCertificatesAreLoggedAndCounted(t *testing.T) {
	t.Parallel()
	file, roots := nodetest.NewCA(t)
	_, otherRoots := nodetest.NewCA(t)
	log, logger := webtest.Log(hclog.Info)
	opened, err := Open(Config{Data: t.TempDir(), Bind: "127.0.0.1", SecretFile: nodetest.SecretFile(t, nodetest.OldSecret), TLSCAKey: file, Logger: logger})
	cluster.Must(t, err)
	n := started(t, opened)
	failHandshake := func(version uint16, protocols ...string) (address string) {
		conn, err := net.Dial("tcp", n.Address())
		cluster.Must(t, err)
		defer conn.Close()
		config := &tls.Config{RootCAs: otherRoots, ServerName: "localhost", NextProtos: protocols, MinVersion: version, MaxVersion: version}
		if tls.Client(conn, config).Handshake() == nil {
			t.Fatal("the client has accepted the certificate of another CA")
		}
		_, _ = io.Copy(io.Discard, conn) // the node closes or resets the connection after it has logged the failure
		return conn.LocalAddr().String()
	}

	// Neither a port scan nor another node may use up the single warning that the rate limit allows.
	for range 20 {
		conn, err := net.Dial("tcp", n.Address())
		cluster.Must(t, err)
		cluster.Must(t, conn.Close())
	}
	failHandshake(tls.VersionTLS13, secret.Protocol)
	address := failHandshake(tls.VersionTLS13)
	failHandshake(tls.VersionTLS10) // another reason, because the logger itself suppresses repeated lines
	text := log.String()
	if strings.Count(text, "TLS handshake") != 1 || !strings.Contains(text, address) || !strings.Contains(text, "bad certificate") {
		t.Errorf("got the log %q, want one warning with %s and the reason", text, address)
	}

	https := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	response, err := https.Get("https://" + n.Address() + "/-/metrics")
	cluster.Must(t, err)
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	cluster.Must(t, err)
	if want := "\nsnakes_tls_handshake_failures_total 3\n"; !strings.Contains(string(metrics), want) {
		t.Errorf("the metrics lack %q", want)
	}
}
