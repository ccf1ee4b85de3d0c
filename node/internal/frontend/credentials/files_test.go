package credentials

import (
	"crypto/sha256"
	"crypto/x509"
	"math/big"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/node/secret"
)

func TestAFileIsTakenInOnceTwoLooksFindTheSame(t *testing.T) {
	for _, row := range []struct{ name, looks, takenIn string }{ // one letter per observed file state; the initial state is a
		{"nothing changes", "aaaa", "...."},
		{"it is replaced", "abbb", "..b."},
		{"it is written slowly", "abcdd", "....d"},
		{"it is gone for a moment", "a-aa", "...."},
		{"it is gone, and comes back", "a--aa", "..-.a"},
		{"it is replaced before the first look", "bb", ".b"},
	} {
		var found string
		f := &watchedFiles{hash: func() [sha256.Size]byte { return sha256.Sum256([]byte(found)) }}
		found = "a"
		f.loaded = f.hash()
		var got strings.Builder
		f.load = func(*Reloader, hclog.Logger) error { got.WriteString(found); return nil }
		for look := range strings.SplitSeq(row.looks, "") {
			if found = look; f.hasChanged() {
				f.reload(nil, nil)
			} else {
				got.WriteByte('.')
			}
		}
		if got.String() != row.takenIn {
			t.Errorf("%s: looks find %s: got %s taken in, want %s", row.name, row.looks, got.String(), row.takenIn)
		}
	}
}

// The error for a world-readable file suggests chmod, which changes neither the modification time
// nor the content.
func TestAFileThatOnlyItsOwnerMayReadFromNowOnHasChanged(t *testing.T) {
	path := savedFile(t, "read token-of-the-readers\n")
	f := watchFiles(secret.ReadFile, nil, path)
	for _, mode := range []os.FileMode{0o644, 0o600} {
		before := f.hash()
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		if f.hash() == before {
			t.Errorf("after chmod %o: got the same content as before", mode)
		}
	}
}

// lasting returns a certificate that is valid from now for the given lifetime.
func lasting(t *testing.T, lifetime time.Duration) *certs.Certificate {
	t.Helper()
	cert, key := pemPairOf(t, &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now(), NotAfter: time.Now().Add(lifetime)})
	c, err := certs.LoadCertificate(savedFile(t, cert), savedFile(t, key))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestTheLogSaysOnceADayThatTheCertificateEndsSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(strings.Builder)
		r := &Reloader{Logger: hclog.New(&hclog.LoggerOptions{Output: log}), Store: &Store{certificate: lasting(t, 90*24*time.Hour)}}
		var last time.Time
		for day := range 62 { // the certificate is close to expiry after 60 days
			for range 24 {
				last = r.remindOfExpiry(last)
				time.Sleep(time.Hour)
			}
			if got, want := strings.Count(log.String(), "expires soon"), max(0, day-59); got != want {
				t.Fatalf("after day %d: got %d lines, want %d: %s", day, got, want, log)
			}
		}
	})
}
