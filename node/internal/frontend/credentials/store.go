package credentials

import (
	"crypto/tls"
	"errors"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/token"
)

// AlignTokens is the advice for a cluster whose nodes have different tokens.
const AlignTokens = "copy the current token file to all nodes, or restart them with the same password"

// Config names the credentials of a node. The fields are those of node.Config, and must be valid.
type Config struct {
	Cluster    string
	SecretFile string
	TokenFile  string
	// Password must be empty if there is a TokenFile.
	Password                  string
	TLSCert, TLSKey, TLSCAKey string
}

// Certificate provides the certificate for clients. It is a [certs.Certificate] from the
// operator, or a [certs.Authority].
type Certificate interface {
	Load() error
	Current(hosts []string) (*tls.Certificate, error)
	Lifetime() (notBefore, notAfter time.Time)
	IsValidFor(address string) bool
	CurlAdvice(host string) (name, options string)
}

// Store holds the most recently loaded secrets, tokens and certificate. It is safe for concurrent use once
// Load has returned.
type Store struct {
	// Tokens is nil if clients need no token. Package tokenstore adds the stored tokens to it.
	Tokens atomic.Pointer[token.Set]

	cfg         Config
	secrets     atomic.Pointer[secret.Set] // zero if there are none
	certificate Certificate                // nil if clients use plain HTTP
	files       []*watchedFiles
}

// New returns a Store that has not loaded anything yet.
func New(cfg Config) *Store {
	s := &Store{cfg: cfg}
	s.secrets.Store(new(secret.Set))
	return s
}

// Secrets returns the cluster secrets. The set is empty if there are none.
func (s *Store) Secrets() secret.Set { return *s.secrets.Load() }

// Certificate returns the source of the certificate for clients, or nil if they use plain HTTP.
func (s *Store) Certificate() Certificate { return s.certificate }

// HasTLS reports whether clients must use TLS.
func (s *Store) HasTLS() bool { return s.certificate != nil }

// FileError is the error about a file that a node cannot start with.
type FileError struct {
	Err error
	// IsTemporary is set if a retry may succeed, for example because the file is missing, unreadable or empty.
	IsTemporary bool
}

// Error implements error.
func (e *FileError) Error() string { return e.Err.Error() }

// newFileError wraps err. mayChange marks it as temporary, whatever its cause.
func newFileError(err error, mayChange bool) error {
	_, isUnread := errors.AsType[*fs.PathError](err)
	isEmpty := errors.Is(err, secret.ErrNone) || errors.Is(err, token.ErrNone)
	return &FileError{Err: err, IsTemporary: isUnread || isEmpty || mayChange}
}

// Load loads the configured files, unless it has done so before. It returns a [*FileError] if one is unusable.
//
// Each file is hashed before it is read, so that a [Reloader] detects a change between the two
// steps. The reload functions log their errors in the field "file", which package events hides,
// because the errors contain paths.
func (s *Store) Load(logger hclog.Logger) error {
	if s.files != nil {
		return nil
	}
	if err := s.loadCertificate(); err != nil {
		return newFileError(err, true) // the files may be in the middle of being replaced, or the clock wrong
	}
	if s.cfg.TokenFile != "" {
		s.files = append(s.files, watchFiles(secret.ReadFile, (*Reloader).reloadTokens, s.cfg.TokenFile))
		tokens, err := token.Load(s.cfg.TokenFile)
		if err != nil {
			return newFileError(err, false)
		}
		s.Tokens.Store(tokens)
	}
	if err := s.loadPassword(); err != nil {
		return err
	}
	if s.cfg.SecretFile != "" {
		s.files = append(s.files, watchFiles(secret.ReadFile, (*Reloader).reloadSecrets, s.cfg.SecretFile))
		secrets, err := secret.Read(s.cfg.SecretFile)
		if err != nil {
			return newFileError(err, false)
		}
		s.logSecretWarnings(logger, secrets)
		s.secrets.Store(&secrets)
	}
	return nil
}

// loadPassword applies Config.Password. The secret is random, because the password must not let a
// client pose as a node. A secret file replaces it.
func (s *Store) loadPassword() error {
	if s.cfg.Password == "" {
		return nil
	}
	tokens, tokenErr := token.FromPassword(s.cfg.Password)
	secrets, secretErr := secret.Parse([]byte(secret.Generate()))
	s.Tokens.Store(tokens)
	s.secrets.Store(&secrets)
	return errors.Join(tokenErr, secretErr)
}

// logSecretWarnings logs likely errors in the secret file.
func (s *Store) logSecretWarnings(logger hclog.Logger, secrets secret.Set) {
	if doubts := strings.Join(secrets.Warnings(), "; "); doubts != "" {
		logger.Warn("secret file has a line that may not be a secret", "file", s.cfg.SecretFile+": "+doubts)
	}
}

// TokenEntries returns the loaded tokens, or nil if the node has no token file.
func (s *Store) TokenEntries() []token.Entry {
	if tokens := s.Tokens.Load(); tokens != nil {
		return tokens.Entries()
	}
	return nil
}

// TokenDigests returns a fingerprint of the loaded tokens for each cluster secret, or nil if the node
// has no token file.
func (s *Store) TokenDigests() (digests []string) {
	tokens := s.Tokens.Load()
	if tokens == nil {
		return nil
	}
	keys, _ := s.secrets.Load().TokenKeys(s.cfg.Cluster) // the same derivation has succeeded for gossip
	for _, key := range keys {
		digests = append(digests, tokens.Digest(key))
	}
	return digests
}

// loadCertificate sets s.certificate if clients must use TLS.
func (s *Store) loadCertificate() (err error) {
	switch c := s.cfg; {
	case c.TLSCAKey != "":
		s.files = append(s.files, watchFiles(secret.ReadFile, (*Reloader).reloadCertificate, c.TLSCAKey))
		s.certificate, err = certs.LoadAuthority(c.TLSCAKey)
	case c.TLSCert != "":
		s.files = append(s.files, watchFiles(os.ReadFile, (*Reloader).reloadCertificate, c.TLSCert, c.TLSKey))
		s.certificate, err = certs.LoadCertificate(c.TLSCert, c.TLSKey)
	}
	return err
}

// CertificateLifetime returns the validity period of the certificate for clients or of its CA, or
// nil if there is none.
func (s *Store) CertificateLifetime() *client.Lifetime {
	if s.certificate == nil {
		return nil
	}
	begins, ends := s.certificate.Lifetime()
	return &client.Lifetime{Begins: begins, Ends: ends}
}

// FileProblems returns the errors of files that have changed and could not be reloaded. The node
// would fail to restart with these files.
func (s *Store) FileProblems() (problems []string) {
	for _, f := range s.files {
		if failure := f.failure.Load(); failure != nil {
			problems = append(problems, *failure)
		}
	}
	return problems
}
