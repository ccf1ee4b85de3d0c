package node

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/secret"
)

const (
	fileInterval           = time.Second    // between two checks of the files
	expiryReminderInterval = 24 * time.Hour // between two warnings about a certificate
)

// watchedFiles are files that belong together and that the node loads again when their content
// changes.
//
// It compares the content instead of the modification times. A secret mounted by Kubernetes changes
// when a symbolic link gets another target, and a change of a file's mode does not change its time.
type watchedFiles struct {
	// hash returns a hash of the content, or of the errors if files cannot be read.
	hash func() [sha256.Size]byte
	// load makes the node use the content, and logs the result. It returns an error if a node
	// would not start with that content.
	load func(*Node, hclog.Logger) error
	// failure is what load returned last, without directories; nil if that was no error.
	failure atomic.Pointer[string]
	paths   []string

	loaded [sha256.Size]byte // the hash when the files were loaded
	last   [sha256.Size]byte // the hash at the last check
}

// watchFiles returns the files at paths, which the caller loads for the first time.
func watchFiles(read func(path string) ([]byte, error), load func(*Node, hclog.Logger) error, paths ...string) *watchedFiles {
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

// hasChanged reports whether the files must be loaded again. It waits until two checks have found
// the same content, because a program may still be writing the rest.
func (f *watchedFiles) hasChanged() bool {
	now := f.hash()
	isStable := now == f.last
	f.last = now
	return isStable && now != f.loaded
}

// reload makes the node use the present content.
func (f *watchedFiles) reload(n *Node, logger hclog.Logger) {
	f.loaded = f.hash()
	err := f.load(n, logger)
	if err == nil {
		f.failure.Store(nil)
		return
	}
	text := err.Error()
	for _, path := range f.paths { // which are not for all who may ask how this node is
		text = strings.ReplaceAll(text, path, filepath.Base(path))
	}
	f.failure.Store(&text)
}

// fileProblems returns why files cannot be used that have changed since the node loaded them. With
// them, the node would not start again.
func (n *Node) fileProblems() (problems []string) {
	for _, f := range n.files {
		if failure := f.failure.Load(); failure != nil {
			problems = append(problems, *failure)
		}
	}
	return problems
}

// reloadFiles loads files again when they change, and all of them at each signal from
// Config.Reload, until ctx ends.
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
			n.handleReload()
		case <-tick:
			for _, f := range n.files {
				if f.hasChanged() {
					f.reload(n, withFreshHistory(n.logger))
				}
			}
			reminded = n.remindOfExpiry(reminded)
		}
	}
}

// reloadAllFiles loads all files again, whether they have changed or not.
func (n *Node) reloadAllFiles() {
	logger := withFreshHistory(n.logger)
	if len(n.files) == 0 {
		logger.Info("nothing to reload: this node has no secret file")
	}
	for _, f := range n.files {
		f.reload(n, logger)
	}
}

// remindOfExpiry logs that the certificate expires soon, unless it did so shortly before. reminded
// is when it did so last, and it returns the new value.
func (n *Node) remindOfExpiry(reminded time.Time) time.Time {
	lifetime := n.certificateLifetime()
	now := time.Now()
	if lifetime == nil || !lifetime.ExpiresSoon(now) || now.Sub(reminded) < expiryReminderInterval {
		return reminded
	}
	n.logger.Warn("TLS certificate expires soon or has expired; replace the certificate file", "path", n.cfg.TLSCert, "until", lifetime.Ends)
	return now
}

// certificateLifetime returns the lifetime of the certificate for clients, or nil if there is none.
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
	logger.Info("certificate loaded", "path", n.cfg.TLSCert, "until", n.certificateLifetime().Ends)
	return nil
}

func (n *Node) reloadTokens(logger hclog.Logger) error {
	if err := n.loadTokens(); err != nil {
		logger.Error("cannot reload the token file; keeping the current tokens", "file", err)
		return err
	}
	logger.Info("token file loaded", "path", n.cfg.TokenFile)
	return nil
}

func (n *Node) reloadSecrets(logger hclog.Logger) error {
	const notLoaded = "cannot reload the secret file; keeping the current secrets"
	secrets, err := secret.Reread(n.cfg.SecretFile, *n.secrets.Load(), n.isAlone())
	if err != nil {
		logger.Error(notLoaded, "file", err)
		_, err = secret.Read(n.cfg.SecretFile) // a start accepts more, such as a new secret alone
		return err
	}
	if err := n.useSecrets(secrets); err != nil {
		logger.Error(notLoaded, "file", err)
		return err
	}
	n.logDoubts(logger, secrets)
	logger.Info("secret file loaded", "path", n.cfg.SecretFile, "secrets", secrets.Len())
	return nil
}
