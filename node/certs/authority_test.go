package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const day = 24 * time.Hour

func generateAuthority(t testing.TB) (private, public []byte) {
	t.Helper()
	private, public, err := GenerateAuthority()
	if err != nil {
		t.Fatal(err)
	}
	return private, public
}

// reloadWith writes text to the file of a, and reloads it.
func reloadWith(t *testing.T, a *Authority, text []byte) error {
	t.Helper()
	if err := os.WriteFile(a.file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return a.Load()
}

func loadTestAuthority(t *testing.T, private []byte) *Authority {
	t.Helper()
	a := &Authority{file: filepath.Join(t.TempDir(), "ca.key")}
	if err := reloadWith(t, a, private); err != nil {
		t.Fatal(err)
	}
	return a
}

func currentLeaf(t *testing.T, a *Authority, hosts ...string) *x509.Certificate {
	t.Helper()
	certificate, err := a.Current(hosts)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(certificate.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	return leaf
}

// wantTrusted checks that a client with the file public and the time now accepts the node as host.
func wantTrusted(t *testing.T, a *Authority, public []byte, host string, now time.Time) {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(public)
	if _, err := currentLeaf(t, a, host).Verify(x509.VerifyOptions{Roots: roots, DNSName: host, CurrentTime: now}); err != nil {
		t.Fatalf("node time %v, client time %v: %v", time.Now(), now, err)
	}
}

func TestCertificatesAreRenewedUntilTheCAExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		private, public := generateAuthority(t)
		a := loadTestAuthority(t, private)
		expiry := time.Now().AddDate(10, 0, 0)
		const skew = 170 * day
		for ; time.Until(expiry) > skew; time.Sleep(100 * day) { // steps through the lifetime of the CA
			wantTrusted(t, a, public, "db", time.Now().Add(-skew))
			wantTrusted(t, a, public, "db", time.Now().Add(skew))
		}
		if _, got := a.Lifetime(); !got.Equal(expiry) {
			t.Errorf("got the expiry time %v, want that of the CA, %v", got, expiry)
		}
		time.Sleep(time.Until(expiry) + time.Second) // until the CA has expired
		if err := a.Load(); !strings.Contains(fmt.Sprint(err), "ca.key: the CA expired on 2010-01-01") || a.IsValidFor("db:1") {
			t.Errorf("got %v, want an expired CA", err)
		}
	})
}

func TestACertificateIsReusedUntilItsHostsOrItsCAChange(t *testing.T) {
	private, public := generateAuthority(t)
	a := loadTestAuthority(t, private)
	if first := currentLeaf(t, a, "10.0.0.1"); !first.Equal(currentLeaf(t, a, "10.0.0.1")) {
		t.Error("each connection gets a new certificate")
	}
	wantTrusted(t, a, public, "10.0.0.2", time.Now())
	private, public = generateAuthority(t)
	windows := "\uFEFF" + strings.ReplaceAll(string(private), "\n", "\r\n")
	if err := reloadWith(t, a, []byte(windows)); err != nil {
		t.Fatal(err)
	}
	wantTrusted(t, a, public, "10.0.0.2", time.Now())
}

func TestANodeWithAWrongClockIssuesValidCertificates(t *testing.T) {
	private, public := generateAuthority(t)
	a := loadTestAuthority(t, private)
	now := time.Now()
	synctest.Test(t, func(t *testing.T) { // its clock starts in 2000
		wantTrusted(t, a, public, "db", now)
		time.Sleep(time.Until(now.AddDate(2, 0, 0))) // moves the clock two years ahead
		currentLeaf(t, a, "db")
	})
	wantTrusted(t, a, public, "db", now) // the clock has been set back by two years
}

func TestMalformedNamesAreLeftOutOfACertificate(t *testing.T) {
	private, _ := generateAuthority(t)
	leaf := currentLeaf(t, loadTestAuthority(t, private),
		"", "0.0.0.0", "büro", "a..b", "-a", "db:9000", "10.0.0.300", "db", "db", "*.example", "lb.example.", "fe80::1%eth0")
	if got, want := fmt.Sprint(leaf.DNSNames, leaf.IPAddresses, leaf.IsCA), "[*.example db lb.example] [fe80::1] false"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnInvalidCAFileIsNamedAndThePreviousCAStays(t *testing.T) {
	private, public := generateAuthority(t)
	otherPrivate, otherPublic := generateAuthority(t)
	a := loadTestAuthority(t, private)
	server, _ := a.Current(nil)
	serverKey, _ := x509.MarshalPKCS8PrivateKey(server.PrivateKey)
	mismatched := slices.Concat(otherPublic, bytes.TrimPrefix(private, public))
	_, mismatch := tls.X509KeyPair(mismatched, mismatched)
	for want, text := range map[string][]byte{
		"0 private keys": public,
		"2 private keys": slices.Concat(private, otherPrivate),
		mismatch.Error(): mismatched,
		"not a CA":       slices.Concat(encodeCertificate(server.Certificate[0]), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: serverKey})),
	} {
		if got := fmt.Sprint(reloadWith(t, a, text)); !strings.Contains(got, want) || !strings.Contains(got, a.file) {
			t.Errorf("got %q, want the file and %q", got, want)
		}
		wantTrusted(t, a, public, "db", time.Now())
	}
}

func FuzzAuthority(f *testing.F) {
	private, public := generateAuthority(f)
	f.Add(private, "db.example")
	f.Add(public, "::1")
	f.Fuzz(func(t *testing.T, text []byte, host string) {
		ca, err := parseAuthority(text)
		if err != nil {
			return
		}
		if _, err := issue(ca, nil, time.Now()); err != nil {
			return // Load rejects this CA
		}
		certificate, err := issue(ca, permittedHosts(ca, []string{host}), time.Now())
		if err == nil {
			_, err = x509.ParseCertificate(certificate.Certificate[0])
		}
		if err != nil {
			t.Error(err)
		}
	})
}
