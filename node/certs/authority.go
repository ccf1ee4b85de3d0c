package certs

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/text"
)

const (
	authorityYears = 10
	// clockMargin is how long a server certificate is valid before and after it is issued, and so how
	// far the clocks of a node and a client may differ. Some clients reject more than 398 days in all.
	clockMargin = 180 * 24 * time.Hour
	// renewalAge is the age at which a server certificate is replaced.
	renewalAge = 24 * time.Hour
)

// GenerateAuthority returns the PEM files of a new certificate authority (CA). The public file has
// its certificate, and the private file has the certificate and the key.
func GenerateAuthority() (private, public []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		// Clients look up a CA by its subject, and they trust two while one is being replaced.
		Subject:               pkix.Name{CommonName: "snakes CA " + rand.Text()[:8]},
		NotBefore:             time.Now().Add(-clockMargin),
		NotAfter:              time.Now().AddDate(authorityYears, 0, 0),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	certificate, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	encodedKey, keyErr := x509.MarshalPKCS8PrivateKey(key)
	public = encodeCertificate(certificate)
	private = slices.Concat(public, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encodedKey}))
	return private, public, errors.Join(certErr, keyErr)
}

func encodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// PublicAuthorityFile returns the path of the clients' file that belongs to a CA's private file.
func PublicAuthorityFile(private string) string {
	return filepath.Join(filepath.Dir(private), "ca.pem")
}

// TrustFile returns the file with which a client on this machine can verify the certificates of
// ca. That is the public file if it has exactly this CA, and otherwise the private file.
func TrustFile(private string, ca *x509.Certificate) string {
	public := PublicAuthorityFile(private)
	if text, err := os.ReadFile(public); err == nil && bytes.Equal(text, encodeCertificate(ca.Raw)) {
		return public
	}
	return private
}

// Authority issues this node's certificate for clients from a reloadable CA. The certificate and
// its key exist only in memory. An Authority is safe for concurrent use.
type Authority struct {
	file string
	ca   atomic.Pointer[tls.Certificate] // never nil once it is loaded

	mu       sync.Mutex // guards last and required
	last     issued
	required []string // see Require
}

// issued is a server certificate together with its inputs.
type issued struct {
	certificate *tls.Certificate
	ca          *tls.Certificate
	hosts       []string
	at          time.Time
}

// LoadAuthority reads the private file of a CA.
func LoadAuthority(file string) (*Authority, error) {
	a := &Authority{file: file}
	return a, a.Load()
}

// Require returns an error unless the CA may certify hosts. Load then rejects a CA that may not.
func (a *Authority) Require(hosts []string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.required = hosts
	return a.checkUsable(a.ca.Load())
}

// checkUsable returns an error if clients would reject the certificates of ca. The caller holds a.mu.
func (a *Authority) checkUsable(ca *tls.Certificate) error {
	_, err := issue(ca, a.required, time.Now())
	advice := "use a CA that may sign server certificates, such as one from 'snakes secret --ca FILE'"
	if isForbiddenName(err) {
		advice = "use names that the CA permits in --advertise and --tls-san, or another CA"
	}
	// A machine may boot with a wrong date, so the date only decides whether to replace a CA.
	if current := a.ca.Load(); err == nil && current != nil &&
		!slices.EqualFunc(current.Certificate, ca.Certificate, bytes.Equal) {
		err = checkDates(ca, time.Now())
		advice = "reload the node when the CA is valid"
	}
	if err != nil {
		return fmt.Errorf("private CA file %s cannot issue a valid certificate: %w; %s", a.file, err, advice)
	}
	return nil
}

// Load reloads the file. After an error, the previous CA stays in use.
func (a *Authority) Load() error {
	text, err := secret.ReadFile(a.file)
	if err != nil && filepath.Clean(a.file) == PublicAuthorityFile(a.file) {
		return fmt.Errorf("%s is the CA file for clients; pass the private file, such as ca.key", a.file)
	}
	if err != nil {
		return fmt.Errorf("private CA file: %w", err)
	}
	ca, err := parseAuthority(text)
	if err != nil {
		return fmt.Errorf("private CA file %s: %w; use a file from 'snakes secret --ca FILE'", a.file, err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.checkUsable(ca); err != nil {
		return err
	}
	a.ca.Store(ca)
	return nil
}

func parseAuthority(text []byte) (*tls.Certificate, error) {
	ca, err := tls.X509KeyPair(text, text)
	switch keys := bytes.Count(text, []byte("PRIVATE KEY-----")) / 2; {
	case keys != 1:
		return nil, fmt.Errorf("it has %d private keys instead of one", keys)
	case err != nil:
		return nil, err
	case !ca.Leaf.IsCA:
		return nil, errors.New("its certificate is not a CA")
	case ca.Leaf.KeyUsage != 0 && ca.Leaf.KeyUsage&x509.KeyUsageCertSign == 0:
		return nil, errors.New("its key usage lacks keyCertSign, so it cannot sign certificates")
	case time.Now().After(ca.Leaf.NotAfter):
		return nil, fmt.Errorf("the CA expired on %s, and this machine's date is %s",
			ca.Leaf.NotAfter.Format(time.DateOnly), time.Now().UTC().Format(time.DateOnly))
	}
	return &ca, nil
}

// Lifetime returns the validity period of the CA, which is the one that operators must watch.
func (a *Authority) Lifetime() (notBefore, notAfter time.Time) {
	ca := a.ca.Load().Leaf
	return ca.NotBefore, ca.NotAfter
}

// Fingerprint returns the start of the SHA-256 fingerprint of the CA's certificate.
func (a *Authority) Fingerprint() string {
	sum := sha256.Sum256(a.ca.Load().Leaf.Raw)
	return hex.EncodeToString(sum[:8])
}

// IsValidFor reports whether the CA has not expired. It covers any address that a node advertises.
func (a *Authority) IsValidFor(string) bool { return time.Now().Before(a.ca.Load().Leaf.NotAfter) }

// CurlAdvice is like [Certificate.CurlAdvice].
func (a *Authority) CurlAdvice(host string) (name, options string) {
	return host, "--cacert " + text.Quote(TrustFile(a.file, a.ca.Load().Leaf)) + " "
}

// Current returns a certificate for those of hosts that satisfy [IsCertifiable] and that the CA permits.
// It issues a new one if the hosts or the CA have changed, or if the clock has moved by a day in either direction.
func (a *Authority) Current(hosts []string) (*tls.Certificate, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ca := a.ca.Load()
	now := time.Now().Round(0) // the monotonic clock would hide a correction of the date
	if ca != a.last.ca || !slices.Equal(hosts, a.last.hosts) || now.Sub(a.last.at).Abs() >= renewalAge {
		certificate, err := issue(ca, hosts, now)
		if isForbiddenName(err) {
			certificate, err = issue(ca, permittedHosts(ca, hosts), now)
		}
		if err != nil {
			return nil, fmt.Errorf("issue a certificate from %s: %w", a.file, err)
		}
		a.last = issued{certificate, ca, hosts, now}
	}
	return a.last.certificate, nil
}

// issue returns a certificate that it has verified, except for the dates.
func issue(ca *tls.Certificate, hosts []string, now time.Time) (*tls.Certificate, error) {
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "snakes node"},
		NotBefore:             now.Add(-clockMargin),
		NotAfter:              now.Add(clockMargin),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	if now.Before(ca.Leaf.NotBefore) || now.After(ca.Leaf.NotAfter) { // as with a clock that starts in 1970
		template.NotBefore = ca.Leaf.NotBefore
		template.NotAfter = ca.Leaf.NotAfter
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		switch ip, err := netip.ParseAddr(host); {
		case !IsCertifiable(host):
		case err == nil:
			template.IPAddresses = append(template.IPAddresses, ip.AsSlice())
		default:
			template.DNSNames = append(template.DNSNames, strings.TrimSuffix(host, "."))
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		return nil, err
	}
	chain := [][]byte{der}
	if !bytes.Equal(ca.Leaf.RawIssuer, ca.Leaf.RawSubject) { // clients know only the root
		chain = append(chain, ca.Certificate...)
	}
	return &tls.Certificate{Certificate: chain, PrivateKey: key}, verifyIssued(ca, der)
}

var dnsName = regexp.MustCompile(`^(\*\.)?\w([\w-]*\w)?(\.\w([\w-]*\w)?)*\.?$`)

// IsCertifiable reports whether host is the IP address of a machine, a DNS name or a wildcard name.
// Some clients reject a whole certificate because of one malformed name.
func IsCertifiable(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return !ip.IsUnspecified()
	}
	return dnsName.MatchString(host) && strings.Trim(host, "0123456789.") != ""
}
