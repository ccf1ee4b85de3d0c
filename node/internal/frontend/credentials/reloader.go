package credentials

import (
	"cmp"
	"context"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/token"
)

const (
	fileInterval           = time.Second    // between checks of the files
	expiryReminderInterval = 24 * time.Hour // between warnings about an expiring certificate
)

// Reloader applies changes of the files to a running node. A file that is unusable leaves the current credentials
// in effect; see [Store.FileProblems].
type Reloader struct {
	Store *Store
	// Signals delivers the operator's requests to reload. It may be nil.
	Signals <-chan os.Signal
	// Announce calls reload for such a request, and informs the supervisor.
	Announce func(reload func())
	// UseTokens and UseSecrets put the content of a file into effect.
	UseTokens  func(*token.Set)
	UseSecrets func(secret.Set) error
	// IsAlone reports whether no other member is live, so that all secrets may be replaced in one step.
	IsAlone func() bool
	// OnCheck is called after each check of the files, whether or not one has changed.
	OnCheck func()
	Logger  hclog.Logger
	// FreshLogger returns a logger for the result of one reload, which must not be suppressed as a repetition.
	FreshLogger func() hclog.Logger
}

// Run reloads files when they change, and all files on each signal, until ctx is done.
func (r *Reloader) Run(ctx context.Context) {
	var tick <-chan time.Time
	if len(r.Store.files) > 0 {
		tick = time.Tick(fileInterval)
	}
	var reminded time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.Signals:
			r.Announce(r.ReloadAll)
		case <-tick:
			for _, f := range r.Store.files {
				if f.hasChanged() {
					f.reload(r, r.FreshLogger())
				}
			}
			reminded = r.remindOfExpiry(reminded)
		}
		r.OnCheck()
	}
}

// ReloadAll reloads all files, whether or not they have changed.
func (r *Reloader) ReloadAll() {
	logger := r.FreshLogger()
	if len(r.Store.files) == 0 {
		logger.Info("nothing to reload: this node has no secret file")
	}
	for _, f := range r.Store.files {
		f.reload(r, logger)
	}
}

// remindOfExpiry warns if the certificate is about to expire, at most once per
// expiryReminderInterval. It takes and returns the time of the last warning.
func (r *Reloader) remindOfExpiry(reminded time.Time) time.Time {
	lifetime := r.Store.CertificateLifetime()
	now := time.Now()
	if lifetime == nil || !lifetime.ExpiresSoon(now) || now.Sub(reminded) < expiryReminderInterval {
		return reminded
	}
	r.Logger.Warn("TLS certificate expires soon or has expired; replace the certificate file",
		"path", cmp.Or(r.Store.cfg.TLSCAKey, r.Store.cfg.TLSCert), "until", lifetime.Ends)
	return now
}

func (r *Reloader) reloadCertificate(logger hclog.Logger) error {
	if err := r.Store.certificate.Load(); err != nil {
		logger.Error("cannot reload the certificate; keeping the current certificate", "file", err)
		return err
	}
	logger.Info("certificate loaded", "path", cmp.Or(r.Store.cfg.TLSCAKey, r.Store.cfg.TLSCert),
		"until", r.Store.CertificateLifetime().Ends)
	return nil
}

func (r *Reloader) reloadTokens(logger hclog.Logger) error {
	tokens, err := token.Load(r.Store.cfg.TokenFile)
	if err != nil {
		logger.Error("cannot reload the token file; keeping the current tokens", "file", err)
		return err
	}
	r.UseTokens(tokens)
	logger.Info("token file loaded", "path", r.Store.cfg.TokenFile)
	return nil
}

func (r *Reloader) reloadSecrets(logger hclog.Logger) error {
	const notLoaded = "cannot reload the secret file; keeping the current secrets"
	secrets, err := secret.Reread(r.Store.cfg.SecretFile, r.Store.Secrets(), r.IsAlone())
	if err != nil {
		logger.Error(notLoaded, "file", err)
		// Report a problem only if a restart would fail too. A restart accepts more than a reload,
		// such as a file that contains only a new secret.
		_, err = secret.Read(r.Store.cfg.SecretFile)
		return err
	}
	if err := r.UseSecrets(secrets); err != nil {
		logger.Error(notLoaded, "file", err)
		return err
	}
	r.Store.secrets.Store(&secrets)
	r.Store.logSecretWarnings(logger, secrets)
	logger.Info("secret file loaded", "path", r.Store.cfg.SecretFile, "secrets", secrets.Len())
	return nil
}
