package certs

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
	"slices"
	"strings"
	"testing"
	"time"
)

// customAuthority returns a private CA file with a chain of certificates. The first template is that of the root.
func customAuthority(t *testing.T, templates ...x509.Certificate) []byte {
	var parent tls.Certificate
	var chain, encodedKey []byte
	for i, c := range templates {
		c.Subject = pkix.Name{CommonName: fmt.Sprint("CA ", i)}
		c.IsCA, c.BasicConstraintsValid = true, true
		if c.NotAfter.IsZero() {
			c.NotBefore, c.NotAfter = time.Now().Add(-day), time.Now().Add(day)
		}
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			parent = tls.Certificate{Leaf: &c, PrivateKey: key}
		}
		der, certErr := x509.CreateCertificate(rand.Reader, &c, parent.Leaf, key.Public(), parent.PrivateKey)
		encodedKey, err = x509.MarshalPKCS8PrivateKey(key)
		if err := errors.Join(certErr, err); err != nil {
			t.Fatal(err)
		}
		chain = slices.Concat(encodeCertificate(der), chain)
		parent = tls.Certificate{Leaf: &c, PrivateKey: key}
	}
	return slices.Concat(chain, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encodedKey}))
}

func TestAnUnusableCADoesNotReplaceAWorkingOne(t *testing.T) {
	private, public := generateAuthority(t)
	a := loadTestAuthority(t, private)
	if err := a.Require([]string{"lb.example"}); err != nil {
		t.Fatal(err)
	}
	for want, chain := range map[string][]x509.Certificate{
		"keyCertSign":            {{KeyUsage: x509.KeyUsageDigitalSignature}},
		"incompatible key usage": {{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}},
		"path length":            {{MaxPathLenZero: true}, {}},
		"lb.example":             {{PermittedDNSDomains: []string{"corp.example"}}, {}},
		`CA 1" is valid only`:    {{}, {NotBefore: time.Now().Add(day), NotAfter: time.Now().Add(2 * day)}},
		`CA 0" is valid only`:    {{NotBefore: time.Now().Add(-2 * day), NotAfter: time.Now().Add(-day)}, {}},
	} {
		if got := fmt.Sprint(reloadWith(t, a, customAuthority(t, chain...))); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		wantTrusted(t, a, public, "lb.example", time.Now())
	}
}

func TestACAThatIsNotValidYetIsAcceptedAtStartup(t *testing.T) {
	start := time.Now().AddDate(50, 0, 0)
	private := customAuthority(t, x509.Certificate{NotBefore: start, NotAfter: start.Add(day)})
	a := loadTestAuthority(t, private)
	if err := errors.Join(a.Require([]string{"db"}), a.Load()); err != nil {
		t.Fatal(err)
	}
	wantTrusted(t, a, private, "db", start.Add(time.Hour))
}

func TestForbiddenNamesAreOmittedUnlessTheyAreRequired(t *testing.T) {
	a := loadTestAuthority(t, customAuthority(t, x509.Certificate{PermittedDNSDomains: []string{"corp.example"}}, x509.Certificate{}))
	leaf := currentLeaf(t, a, "localhost", "db.corp.example", "db.example", "10.0.0.1")
	if got, want := fmt.Sprint(leaf.DNSNames, leaf.IPAddresses), "[db.corp.example] [10.0.0.1]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := fmt.Sprint(a.Require([]string{"db.example"})); !strings.Contains(got, "db.example") || !strings.Contains(got, "--tls-san") {
		t.Errorf("got %s, want the name and the flag", got)
	}
}
