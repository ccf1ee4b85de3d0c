package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/textfile"
)

// findLocalTLSServer returns a replacement for client.DefaultServer if the node of this machine is
// configured for TLS, and otherwise nil. Without --cacert, it also adds the node's certificate file
// to r.rootCAs.
func (r *remoteCommands) findLocalTLSServer(ctx context.Context) []string {
	file := cmp.Or(r.setting("SNAKES_TLS_CERT"), readOptions("/" + packageOptions)["SNAKES_TLS_CERT"])
	text, _ := os.ReadFile(file) // without the file, a node with TLS asks for https:// itself
	leaf := firstCertificate(textfile.Normalize(text))
	// The node may not have been restarted since TLS was configured.
	if leaf == nil || servesPlainHTTP(ctx, client.DefaultServer) {
		return nil
	}
	if r.rootCAs == nil {
		r.rootCAs, _ = systemRootsWith(file) // after an error, the system's roots apply
	}
	return []string{"https://" + net.JoinHostPort(localHostIn(leaf), strconv.Itoa(node.DefaultPort))}
}

// firstCertificate returns the first certificate in a PEM file, or nil.
func firstCertificate(text []byte) *x509.Certificate {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			return certificate
		}
	}
	return nil
}

// localHostIn returns a host of this machine that a certificate covers, or else localhost. Its other
// names may lead to other nodes, which commands such as leave must not reach.
func localHostIn(certificate *x509.Certificate) string {
	hosts := []string{"127.0.0.1", "localhost"}
	addresses, _ := net.InterfaceAddrs() // after an error, the other hosts remain
	for _, address := range addresses {
		if network, ok := address.(*net.IPNet); ok {
			hosts = append(hosts, network.IP.String())
		}
	}
	if name, err := os.Hostname(); err == nil {
		hosts = append(hosts, name)
	}
	for _, host := range hosts {
		if certificate.VerifyHostname(host) == nil {
			return host
		}
	}
	return "localhost"
}

// servesPlainHTTP reports whether a node responds at server without TLS. It sends no token.
func servesPlainHTTP(ctx context.Context, server string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, http.MethodHead, server+"/-/healthy", nil) // the URL is valid
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	return err == nil && response.Body.Close() == nil && response.StatusCode != http.StatusBadRequest
}

// systemRootsWith returns the system's CA certificates together with those in a file.
func systemRootsWith(file string) (*x509.CertPool, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read CA certificates: %w", err)
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool() // the system has none
	}
	if !pool.AppendCertsFromPEM(textfile.Normalize(text)) {
		return nil, fmt.Errorf("no PEM certificate found in %s", file)
	}
	return pool, nil
}
