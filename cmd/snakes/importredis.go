package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/textfile"
	"github.com/protocol7/snakes/node/verdict"
)

const (
	// maxRedisDatabase is the highest database number of a node.
	maxRedisDatabase = 9999
	// progressLogInterval is how often an import from Redis prints its progress without a terminal.
	progressLogInterval = 5 * time.Second
)

// redisOptions are the flags of the command import that only apply to a Redis URL.
type redisOptions struct {
	database                  int
	caFile, certFile, keyFile string
}

var redisFlags = []string{"database", "source-cacert", "source-cert", "source-key"}

func (o *redisOptions) addFlags(f *pflag.FlagSet) {
	f.IntVar(&o.database, "database", 0, "`NUMBER` of the database to copy into (default: the same as in URL)")
	f.StringVar(&o.caFile, "source-cacert", "",
		"`FILE` with additional CA certificates to trust for a rediss URL (default --cacert)")
	f.StringVar(&o.certFile, "source-cert", "", "`FILE` with a client certificate for a rediss URL")
	f.StringVar(&o.keyFile, "source-key", "", "`FILE` with the key for --source-cert, if that file does not contain it")
}

// importRedis copies the Redis database at rawURL.
func (r *remoteCommands) importRedis(cmd *cobra.Command, rawURL string, options importOptions) error {
	source, err := r.parseSource(rawURL, options.redis)
	if err != nil {
		return usageErrorf(cmd, "%v", err)
	}
	database := source.Database
	if cmd.Flags().Changed("database") {
		database = options.redis.database
	}
	if database < 0 || database > maxRedisDatabase {
		return usageErrorf(cmd, "snakes has no database %d; pass --database with a number from 0 to %d",
			database, maxRedisDatabase)
	}
	out := &redisReport{out: r.stderr, progress: newProgress(r.stderr, "import")}
	return r.withClient(cmd.Context(), func(c *client.Client) error {
		config := redisimport.Config{
			Source: source, Targets: r.redisTargets(c, database), Prefix: options.prefix,
			IfAbsent: options.ifAbsent, Timeout: r.timeout, OnSkip: out.printSkipped,
		}
		if options.dryRun {
			config.Predict, err = r.predictRedisWrites(cmd.Context(), c, database, options)
			if err != nil {
				return err
			}
		}
		copier, err := redisimport.Open(cmd.Context(), config)
		if err != nil {
			return err
		}
		defer copier.Close()
		fmt.Fprintf(r.stderr, "importing %s into database %d\n", source, database)
		for _, note := range copier.Notes {
			fmt.Fprintln(r.stderr, note)
		}
		err = out.runWithProgress(cmd.Context(), copier)
		counts := copier.Counts()
		switch {
		case err == nil:
			return out.printSummary(counts, options)
		case counts.Copied == 0 || options.dryRun:
			return err
		}
		return fmt.Errorf("at least %s imported; it is safe to repeat the import: %w",
			verdict.Count(int(counts.Copied), "key was", "keys were"), err)
	})
}

// predictRedisWrites returns the value of redisimport.Config.Predict for a dry run.
func (r *remoteCommands) predictRedisWrites(
	ctx context.Context, c *client.Client, database int, options importOptions,
) (func(name string, size int64) (bool, error), error) {
	start := options.prefix
	if database != 0 {
		start = fmt.Sprintf("%d/%s", database, options.prefix)
	}
	prefix, err := client.EncodePrefix(start)
	if err != nil {
		return nil, err
	}
	forecast, err := r.newImportForecast(ctx, c, prefix, options.ifAbsent)
	if err != nil {
		return nil, err
	}
	return func(name string, size int64) (bool, error) { return forecast.writeName(start+name, size) }, nil
}

// parseSource returns the source for a URL, with its password and TLS settings.
func (r *remoteCommands) parseSource(rawURL string, o redisOptions) (redisimport.Endpoint, error) {
	source, err := redisimport.ParseURL(rawURL)
	if err != nil {
		return source, err
	}
	source.Password = cmp.Or(source.Password, r.getenv("REDISCLI_AUTH"), r.getenv("VALKEYCLI_AUTH"))
	switch {
	case source.TLS == nil && o.caFile+o.certFile+o.keyFile != "":
		return source, errors.New("--source-cacert, --source-cert and --source-key require a rediss:// URL")
	case source.TLS == nil:
		return source, nil
	case o.certFile == "" && o.keyFile != "":
		return source, errors.New("--source-key requires --source-cert")
	case o.certFile != "":
		certificate, err := tls.LoadX509KeyPair(o.certFile, cmp.Or(o.keyFile, o.certFile))
		if err != nil {
			return source, fmt.Errorf("--source-cert: %w", err)
		}
		source.TLS.Certificates = []tls.Certificate{certificate}
	}
	if file := cmp.Or(o.caFile, r.caFile, r.setting("SNAKES_CACERT")); file != "" {
		source.TLS.RootCAs, err = systemRootsWith(file)
	}
	return source, err
}

// systemRootsWith returns the system's CA certificates together with those in a file.
func systemRootsWith(file string) (*x509.CertPool, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read CA certificates: %w", err)
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool() // the system has none
	}
	if !pool.AppendCertsFromPEM(textfile.Normalize(text)) {
		return nil, fmt.Errorf("no PEM certificate found in %s", file)
	}
	return pool, nil
}

// redisTargets returns the servers of c as Redis endpoints. Nodes serve both protocols on one port.
func (r *remoteCommands) redisTargets(c *client.Client, database int) (targets []redisimport.Endpoint) {
	for _, server := range c.Servers() {
		u, _ := url.Parse(server) // the client has parsed it
		target := redisimport.Endpoint{Password: r.token, Database: database}
		port := "80"
		if u.Scheme == "https" {
			target.TLS = &tls.Config{RootCAs: r.rootCAs}
			port = "443"
		}
		target.Address = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
		targets = append(targets, target)
	}
	return targets
}

// redisReport prints the progress and the result of an import from Redis.
type redisReport struct {
	mu       sync.Mutex // guards out and progress while the copy runs
	out      io.Writer
	progress *progress
}

func (p *redisReport) printSkipped(name, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.progress.clear()
	fmt.Fprintf(p.out, "skipped %.200q: %s\n", name, printable(reason))
}

// runWithProgress runs the copy, and shows a progress bar on a terminal or prints a line from time
// to time.
func (p *redisReport) runWithProgress(ctx context.Context, copier *redisimport.Copier) error {
	done := make(chan error, 1)
	go func() { done <- copier.Run(ctx) }()
	interval := progressLogInterval
	if isTerminal(p.out) {
		interval = 250 * time.Millisecond
	}
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for started := time.Now(); ; {
		select {
		case <-ticker.C:
			p.printProgress(copier.Counts().Total(), copier.Keys, time.Since(started))
		case err := <-done:
			p.progress.clear()
			if err != nil && ctx.Err() != nil {
				return errInterrupted
			}
			return err
		}
	}
}

// printProgress shows that done keys have been processed. total is 0 if it is unknown.
func (p *redisReport) printProgress(done uint64, total int64, elapsed time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	rate := float64(done) / elapsed.Seconds()
	switch {
	case isTerminal(p.out) && total > 0:
		p.progress.showShare(float64(done)/float64(total), rate)
	case isTerminal(p.out):
		p.progress.draw(func() string { return fmt.Sprintf("import  %d keys %9.0f/s", done, rate) })
	case total > 0:
		fmt.Fprintf(p.out, "processed %d of about %d keys, %.0f per second\n", done, total, rate)
	default:
		fmt.Fprintf(p.out, "processed %d keys, %.0f per second\n", done, rate)
	}
}

// printSummary prints the counts. Without --skip-invalid, it returns an error if any key of a
// supported type could not be imported.
func (p *redisReport) printSummary(counts redisimport.Counts, options importOptions) error {
	verb := "imported"
	if options.dryRun {
		verb = "would import"
	}
	fmt.Fprintf(p.out, "%s %s\n", verb, pluralize(counts.Copied, "key"))
	printCount := func(keys uint64, why string) {
		if keys > 0 {
			fmt.Fprintf(p.out, "skipped %s %s\n", pluralize(keys, "key"), why)
		}
	}
	printCount(counts.Existing, "that already existed")
	printCount(counts.Expired, "that expired or disappeared during the import")
	printCount(counts.Unsupported, "of an unsupported type")
	if counts.Failed > 0 && !options.skipInvalid {
		return fmt.Errorf("%s could not be imported; fix the causes above and repeat the import, "+
			"or pass --skip-invalid to accept this", pluralize(counts.Failed, "key"))
	}
	printCount(counts.Failed, "that could not be imported")
	return nil
}
