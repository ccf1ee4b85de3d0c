package credentials

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/token"
)

// savedByPowerShell encodes text as PowerShell's > operator does: in UTF-16, with a byte order mark
// and CRLF line endings. The tests of package textfile cover the other encodings.
func savedByPowerShell(text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune("\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		b = binary.LittleEndian.AppendUint16(b, unit)
	}
	return string(b)
}

// pemPair returns a certificate and its key.
func pemPair(t *testing.T) (cert, key string) {
	t.Helper()
	return pemPairOf(t, &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)})
}

func pemPairOf(t *testing.T, template *x509.Certificate) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
}

func TestFilesMeanTheSameHoweverTheyWereSaved(t *testing.T) {
	const secrets = "the secret that is used\nthe one that is accepted\n"
	want, err := secret.Parse([]byte(secrets))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := secret.Read(savedFile(t, savedByPowerShell(secrets))); err != nil || !got.Equal(want) {
		t.Errorf("secrets: got %v, %v; want the two", got, err)
	}
	set, err := token.Load(savedFile(t, savedByPowerShell("# for the dashboard\nread token-of-the-readers\n\nadmin token-of-the-operators\n")))
	if err != nil || set.Lookup("token-of-the-readers").Role != token.Read || set.Lookup("token-of-the-operators").Role != token.Admin {
		t.Errorf("tokens: got %v, %v; want the two", set, err)
	}
	cert, key := pemPair(t)
	if _, err := certs.LoadCertificate(savedFile(t, savedByPowerShell(cert)), savedFile(t, savedByPowerShell(key))); err != nil {
		t.Errorf("certificate: %v", err)
	}
}

// The tests of packages secret and token have more cases.
func TestFilesThatMakeNoSenseAreRefusedWithTheCause(t *testing.T) {
	cert, key := pemPair(t)
	loadCertificate := func(path string) error {
		_, err := certs.LoadCertificate(path, savedFile(t, key))
		return err
	}
	for _, row := range []struct {
		name, text, want string
		load             func(path string) error
	}{
		{"the key in place of the certificate", key, "private key", loadCertificate},
		{"a certificate in quotes", `"` + cert + `"`, "failed to find any PEM data", loadCertificate},
	} {
		if err := row.load(savedFile(t, row.text)); !strings.Contains(fmt.Sprint(err), row.want) {
			t.Errorf("%s: got %v, want %q", row.name, err, row.want)
		}
	}
}

func TestFilesWithMixedEncodingsAreRejected(t *testing.T) {
	const good = "9dZ0GJ4x6yF1nD1X7m0i3k5q8wRrTtYyUuIiOoPpAaSs"
	cert, key := pemPair(t)
	intermediate, _ := pemPair(t)
	caKey, _, err := certs.GenerateAuthority()
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		name, first, second string
		load                func(path string) error
	}{
		{"secrets", good + "\n", good + "2\n", func(path string) error {
			_, err := secret.Read(path)
			return err
		}},
		{"tokens", "read " + good + "\n", "admin " + good + "2\n", func(path string) error {
			_, err := token.Load(path)
			return err
		}},
		{"a client's token", "read " + good + "\n", "admin " + good + "2\n", func(path string) error {
			_, err := token.ReadOne(path)
			return err
		}},
		{"a certificate chain", cert, intermediate, func(path string) error {
			_, err := certs.LoadCertificate(path, savedFile(t, key))
			return err
		}},
		{"a private CA file", string(caKey), intermediate, func(path string) error {
			_, err := certs.LoadAuthority(path)
			return err
		}},
		{"a key", key, cert, func(path string) error {
			_, err := certs.LoadCertificate(savedFile(t, cert), path)
			return err
		}},
	} {
		for _, text := range []string{row.first + savedByPowerShell(row.second), savedByPowerShell(row.first) + row.second} {
			path := savedFile(t, text)
			got := fmt.Sprint(row.load(path))
			if !strings.Contains(got, "mixes encodings") || !strings.Contains(got, path) || strings.Contains(got, good) {
				t.Errorf("%s: got %s, want the path and the cause", row.name, got)
			}
		}
	}
}

// savedFile returns the path of a file that only its owner can read.
func savedFile(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
