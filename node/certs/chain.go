package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// issuerChain returns new copies of the certificate of ca and of its issuers, as far as its file has them in order.
func issuerChain(ca *tls.Certificate) (chain []*x509.Certificate) {
	wanted := ca.Leaf.RawSubject
	for _, der := range ca.Certificate {
		if c, err := x509.ParseCertificate(der); err == nil && bytes.Equal(c.RawSubject, wanted) {
			chain = append(chain, c)
			if bytes.Equal(c.RawIssuer, wanted) {
				break // the root
			}
			wanted = c.RawIssuer
		}
	}
	return chain
}

// verifyIssued verifies a server certificate like a client that trusts the last issuer of ca, but ignores all dates.
func verifyIssued(ca *tls.Certificate, der []byte) error {
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return err
	}
	options := x509.VerifyOptions{
		Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: leaf.NotBefore,
	}
	chain := issuerChain(ca)
	for i, c := range chain {
		c.NotBefore = leaf.NotBefore
		c.NotAfter = leaf.NotAfter
		if i == len(chain)-1 {
			options.Roots.AddCert(c)
		} else {
			options.Intermediates.AddCert(c)
		}
	}
	_, err = leaf.Verify(options)
	return err
}

// checkDates returns an error unless ca and its issuers are valid now.
func checkDates(ca *tls.Certificate, now time.Time) error {
	for _, c := range issuerChain(ca) {
		if now.Before(c.NotBefore) || now.After(c.NotAfter) {
			return fmt.Errorf("%q is valid only from %s to %s, and this machine's time is %s", c.Subject,
				c.NotBefore.Format(time.RFC3339), c.NotAfter.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

// isForbiddenName reports whether err is a violation of a CA's name constraints (RFC 5280, section 4.2.1.10).
func isForbiddenName(err error) bool {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	return ok && invalid.Reason == x509.CANotAuthorizedForThisName
}

// permittedHosts returns the hosts that ca may certify. One forbidden name invalidates a whole certificate.
func permittedHosts(ca *tls.Certificate, hosts []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
		_, err := issue(ca, []string{host}, time.Now())
		return isForbiddenName(err)
	})
}
