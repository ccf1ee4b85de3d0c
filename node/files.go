package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/health/deduplog"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/token"
)

const (
	fileInterval           = time.Second    // between checks of the files
	expiryReminderInterval = 24 * time.Hour // between warnings about an expiring certificate
)

// watchedFiles is a group of files, such as a certificate and its key, that the node reloads when
// their content changes.
//
// It compares content because modification times are unreliable: Kubernetes updates a mounted
// secret by retargeting a symbolic link, and changing a file's mode does not change its time.
type watchedFiles struct {
	// hash returns a hash of the files' content and of any errors from reading them.
	hash func() [sha256.Size]byte
	// load applies the files to the node and logs the result. It returns an error if a node could
	// not start with them.
	load func(*Node, hclog.Logger) error
	// failure is the error of the last load, with directories removed from paths, or nil.
	failure atomic.Pointer[string]
	paths   []string

	loaded [sha256.Size]byte // the hash when the files were loaded
	last   [sha256.Size]byte // the hash at the last check
}

// watchFiles starts tracking the files at paths. The caller does the initial load afterwards.
func watchFiles(
	read func(path string) ([]byte, error), load func(*Node, hclog.Logger) error, paths ...string,
) *watchedFiles {
	f := &watchedFiles{load: load, paths: paths, hash: func() (sum [sha256.Size]byte) {
		hash := sha256.New()
		for _, path := range paths {
			text, err := read(path)
			fmt.Fprintf(hash, "%d %v\n", len(text), err)
			hash.Write(text)
		}
		hash.Sum(sum[:0])
		return sum
	}}
	f.loaded = f.hash()
	return f
}

// hasChanged reports whether the files need to be reloaded. It requires two consecutive checks to
// find the same new content, so that a partly written file is not loaded.
func (f *watchedFiles) hasChanged() bool {
	now := f.hash()
	isStable := now == f.last
	f.last = now
	return isStable && now != f.loaded
}

// reload loads the files and records the result.
func (f *watchedFiles) reload(n *Node, logger hclog.Logger) {
	f.loaded = f.hash()
	err := f.load(n, logger)
	if err == nil {
		f.failure.Store(nil)
		return
	}
	text := err.Error()
	for _, path := range f.paths { // clients can read the status, so hide the directories
		text = strings.ReplaceAll(text, path, filepath.Base(path))
	}
	f.failure.Store(&text)
}

// fileProblems returns the errors of files that have changed and could not be reloaded. The node
// would fail to restart with these files.
func (n *Node) fileProblems() (problems []string) {
	for _, f := range n.files {
		if failure := f.failure.Load(); failure != nil {
			problems = append(problems, *failure)
		}
	}
	return problems
}

// reloadFiles reloads files when they change, and all files on each signal from Config.Reload,
// until ctx is done. It also updates the settings that depend on them.
func (n *Node) reloadFiles(ctx context.Context) {
	var tick <-chan time.Time
	if len(n.files) > 0 {
		tick = time.Tick(fileInterval)
	}
	var reminded time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.cfg.Reload:
			n.supervisor.Reload(n.reloadAllFiles)
		case <-tick:
			for _, f := range n.files {
				if f.hasChanged() {
					f.reload(n, deduplog.WithFreshHistory(n.logger))
				}
			}
			reminded = n.remindOfExpiry(reminded)
		}
		n.membership.SetSettings(n.encodeSettings())
	}
}

// reloadAllFiles reloads all files, whether or not they have changed.
func (n *Node) reloadAllFiles() {
	logger := deduplog.WithFreshHistory(n.logger)
	if len(n.files) == 0 {
		logger.Info("nothing to reload: this node has no secret file")
	}
	for _, f := range n.files {
		f.reload(n, logger)
	}
}

// remindOfExpiry warns if the certificate is about to expire, at most once per
// expiryReminderInterval. It takes and returns the time of the last warning.
func (n *Node) remindOfExpiry(reminded time.Time) time.Time {
	lifetime := n.certificateLifetime()
	now := time.Now()
	if lifetime == nil || !lifetime.ExpiresSoon(now) || now.Sub(reminded) < expiryReminderInterval {
		return reminded
	}
	n.logger.Warn("TLS certificate expires soon or has expired; replace the certificate file",
		"path", cmp.Or(n.cfg.TLSCAKey, n.cfg.TLSCert), "until", lifetime.Ends)
	return now
}

// certificateLifetime returns the validity period of the certificate for clients or of its CA, or
// nil if there is none.
func (n *Node) certificateLifetime() *client.Lifetime {
	if n.certificate == nil {
		return nil
	}
	begins, ends := n.certificate.Lifetime()
	return &client.Lifetime{Begins: begins, Ends: ends}
}

func (n *Node) reloadCertificate(logger hclog.Logger) error {
	if err := n.certificate.Load(); err != nil {
		logger.Error("cannot reload the certificate; keeping the current certificate", "file", err)
		return err
	}
	logger.Info("certificate loaded", "path", cmp.Or(n.cfg.TLSCAKey, n.cfg.TLSCert),
		"until", n.certificateLifetime().Ends)
	return nil
}

func (n *Node) reloadTokens(logger hclog.Logger) error {
	tokens, err := token.Load(n.cfg.TokenFile)
	if err != nil {
		logger.Error("cannot reload the token file; keeping the current tokens", "file", err)
		return err
	}
	n.storedTokens.SetFile(tokens)
	logger.Info("token file loaded", "path", n.cfg.TokenFile)
	return nil
}

func (n *Node) reloadSecrets(logger hclog.Logger) error {
	const notLoaded = "cannot reload the secret file; keeping the current secrets"
	secrets, err := secret.Reread(n.cfg.SecretFile, *n.secrets.Load(), n.isAlone())
	if err != nil {
		logger.Error(notLoaded, "file", err)
		// Report a problem only if a restart would fail too. A restart accepts more than a reload,
		// such as a file that contains only a new secret.
		_, err = secret.Read(n.cfg.SecretFile)
		return err
	}
	if err := n.useSecrets(secrets); err != nil {
		logger.Error(notLoaded, "file", err)
		return err
	}
	n.logSecretWarnings(logger, secrets)
	logger.Info("secret file loaded", "path", n.cfg.SecretFile, "secrets", secrets.Len())
	return nil
}
