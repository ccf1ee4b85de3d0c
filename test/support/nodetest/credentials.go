package nodetest

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/test/support/cluster"
)

// The tokens of a node that several applications share. SharedTokens is its token file.
const (
	AdminToken   = "token-of-the-operators"
	ShopToken    = "token-of-the-shop-app"
	WebToken     = "token-of-the-web-app"
	MonitorToken = "token-of-the-monitoring"

	SharedTokens = "admin " + AdminToken + "\n" +
		"write " + ShopToken + " name=shop db=1\n" +
		"write " + WebToken + " name=web prefix=config/web/\n" +
		"monitor " + MonitorToken + " name=prometheus\n"
)

// CacheToken is for a token with a size limit.
const CacheToken = "token-of-the-page-cache"

// RedisTokens is SharedTokens with the scope of WebToken in database 0, where Redis clients can reach it.
var RedisTokens = strings.Replace(SharedTokens, "name=web", "name=web db=0", 1)

// OnlyAdmin is a token file with only AdminToken.
const OnlyAdmin = "admin " + AdminToken + "\n"

// NewCA returns the private file of a new CA, and the roots of its clients.
func NewCA(t *testing.T) (string, *x509.CertPool) {
	private, public, err := certs.GenerateAuthority()
	cluster.Must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(public)
	return SavedFile(t, string(private)), roots
}

// The cluster secrets before and after a rotation.
const (
	OldSecret = "the old secret of the cluster"
	NewSecret = "the new secret of the cluster"
)

// SecretFile returns a file with these lines.
func SecretFile(t *testing.T, lines ...string) string {
	t.Helper()
	return SavedFile(t, strings.Join(lines, "\n"))
}

// SavedFile returns the path of a file that only its owner can read.
func SavedFile(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// A token with eviction, and its token file.
const (
	EvictingToken = "token-of-the-page-cache"
	// EvictingTokens has a cache of 256 keys in database 9, with a narrower scope that has no eviction.
	EvictingTokens = SharedTokens + "write " + EvictingToken + " name=pages db=9 max-size=1MiB evict=true\n" +
		"read token-of-the-lock-reader db=9 prefix=lock:\n"
)
