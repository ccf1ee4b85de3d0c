package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/textfile"
	"github.com/protocol7/snakes/node/token"
)

// redisOptions are the flags of import and export that only apply to Redis data.
type redisOptions struct {
	side                      string // of the Redis server: "source" or "target"
	caFile, certFile, keyFile string
}

func (o *redisOptions) tlsFlags() []string {
	return []string{o.side + "-cacert", o.side + "-cert", o.side + "-key"}
}

func (o *redisOptions) addFlags(f *pflag.FlagSet, side string) {
	o.side = side
	f.StringVar(&o.caFile, side+"-cacert", "",
		"`FILE` with additional CA certificates to trust for a rediss URL (default --cacert)")
	f.StringVar(&o.certFile, side+"-cert", "", "`FILE` with a client certificate for a rediss URL")
	f.StringVar(&o.keyFile, side+"-key", "",
		"`FILE` with the key for --"+side+"-cert, if that file does not contain it")
}

// databaseFor returns the database in the cluster that corresponds to one in Redis.
func databaseFor(cmd *cobra.Command, database int) (_ int, err error) {
	text := strconv.Itoa(database)
	if cmd.Flags().Changed("db") {
		text = cmd.Flag("db").Value.String()
	}
	if database, err = strconv.Atoi(text); err != nil || database < 0 || database > token.MaxDatabase {
		return 0, usageErrorf(cmd, "snakes has no database %s; pass --db with a number from 0 to %d",
			printable(text), token.MaxDatabase)
	}
	return database, nil
}

// importRedis copies the Redis database at rawURL.
func (r *remoteCommands) importRedis(cmd *cobra.Command, rawURL string, options importOptions) error {
	source, err := r.parseRedisURL(rawURL, options.redis)
	if err != nil {
		return usageErrorf(cmd, "%v", err)
	}
	copies := []*databaseCopy{{name: source.String(), config: redisimport.Config{Source: source}}}
	return r.importDatabases(cmd, copies, r.newRedisReport("import", options))
}

// importDatabases copies databases into the cluster. It checks all of them before it changes anything.
func (r *remoteCommands) importDatabases(cmd *cobra.Command, copies []*databaseCopy, out *redisReport) (err error) {
	ctx := cmd.Context()
	for _, d := range copies {
		if d.database, err = databaseFor(cmd, d.config.Source.Database); err != nil {
			return err
		}
	}
	err = r.withClient(ctx, func(c *client.Client) error {
		for _, d := range copies {
			d.title = fmt.Sprintf("importing %s into database %d", d.name, d.database)
			d.config.Targets = r.redisEndpoints(c, d.database)
			d.config.Timeout = r.timeout
			if err := out.open(ctx, d); err != nil {
				return err
			}
			defer d.Close()
			if err := r.prepareImport(ctx, c, d, out); err != nil {
				return err
			}
		}
		if err := out.checkValidation(); err != nil {
			return err
		}
		if err := r.confirmDeletion(ctx, out.options, copies...); err != nil {
			return err
		}
		for _, d := range copies {
			if d.mustCreate {
				if err := r.createForImport(ctx, c, d.database, out.options.dryRun); err != nil {
					return err
				}
			}
		}
		return out.runAll(ctx, copies...)
	})
	return r.finishCopy(&out.result, err)
}

// prepareImport decides whether the target becomes atomic, and validates the keys of a file.
func (r *remoteCommands) prepareImport(ctx context.Context, c *client.Client, d *databaseCopy, out *redisReport) error {
	if err := r.surveyImport(ctx, d, out); err != nil {
		return err
	}
	isFile := d.config.Dump != nil
	if !out.options.dryRun && (!isFile || out.options.skipInvalid) {
		return nil
	}
	start := d.KeyPrefix() + out.options.prefix
	prefix, err := client.EncodePrefix(start)
	if err != nil {
		return err
	}
	forecast, err := r.newImportForecast(ctx, c, prefix, out.options.ifAbsent)
	if err != nil {
		return err
	}
	d.Forecast.GroupsErr = forecast.groupsErr
	d.Forecast.Write = func(name string, size int64) (bool, error) { return forecast.writeName(start+name, size) }
	if out.options.dryRun {
		return nil
	}
	return out.validate(ctx, d)
}

// surveyImport sets d.survey and d.mustCreate.
func (r *remoteCommands) surveyImport(ctx context.Context, d *databaseCopy, out *redisReport) (err error) {
	d.mustCreate = out.options.atomic && !d.IsAtomic()
	if d.mustCreate {
		// The keys of an ordinary database 0 are not those of the atomic one, so they do not prevent it.
		if d.database != 0 {
			if err := d.CheckEmpty(ctx); err != nil {
				return err
			}
		}
		d.AssumeAtomic()
		return nil
	}
	if d.survey, err = d.Survey(ctx); err != nil || d.survey.NeedAtomic == 0 {
		return err
	}
	problem := fmt.Sprintf("%s has streams or large collections (keys: %d), which only an atomic database can store. "+
		"Database %d is ordinary, and can become atomic only while it is empty",
		d.name, d.survey.NeedAtomic, d.database)
	if !isTerminal(r.stdin) || r.yes || out.options.dryRun {
		out.note(problem + "; pass --atomic to copy those keys")
		return nil
	}
	fmt.Fprintf(r.stderr, "%s.\nMake it atomic? [y/N] ", problem)
	if d.mustCreate, err = readYes(ctx, r.stdin); d.mustCreate {
		d.AssumeAtomic()
	}
	return err
}

// createForImport makes a database atomic, or predicts that in a dry run.
func (r *remoteCommands) createForImport(ctx context.Context, c *client.Client, number int, dryRun bool) error {
	if !dryRun {
		own := *r // the result of the import is all that belongs on standard output
		own.stdout = r.stderr
		own.output.value = "table"
		own.timeout = databaseTimeout
		return (&databaseCommand{remoteCommands: &own, numbers: []int{number}}).create(ctx, c, false)
	}
	members, err := r.requestMembers(ctx)
	switch {
	case err != nil:
		return err
	case members.Access != nil && r.token != "" && members.Access.Role != "admin":
		return errors.New("the import would fail, because --atomic needs a token with the admin role")
	case members.Alive < members.Known:
		return errors.New("the import would fail, because --atomic needs all members to be alive")
	}
	feature := membership.AtomicDatabases
	if number == 0 {
		feature = membership.AtomicZero
	}
	if err := checkFeature(members, feature); err != nil {
		return fmt.Errorf("the import would fail: %w", err)
	}
	fmt.Fprintf(r.stderr, "would make database %d atomic\n", number)
	if number == 0 {
		fmt.Fprintln(r.stderr, "Redis clients would stop seeing the keys that have no database number")
	}
	return nil
}

// parseRedisURL returns the server for a URL, with its password and TLS settings.
func (r *remoteCommands) parseRedisURL(rawURL string, o redisOptions) (redisimport.Endpoint, error) {
	server, err := redisimport.ParseURL(rawURL)
	if err != nil {
		return server, err
	}
	server.Password = cmp.Or(server.Password, r.getenv("REDISCLI_AUTH"), r.getenv("VALKEYCLI_AUTH"))
	switch {
	case server.TLS == nil && o.caFile+o.certFile+o.keyFile != "":
		return server, fmt.Errorf("--%[1]s-cacert, --%[1]s-cert and --%[1]s-key require a rediss:// URL", o.side)
	case server.TLS == nil:
		return server, nil
	case o.certFile == "" && o.keyFile != "":
		return server, fmt.Errorf("--%[1]s-key requires --%[1]s-cert", o.side)
	case o.certFile != "":
		certificate, err := tls.LoadX509KeyPair(o.certFile, cmp.Or(o.keyFile, o.certFile))
		if err != nil {
			return server, fmt.Errorf("--%s-cert: %w", o.side, err)
		}
		server.TLS.Certificates = []tls.Certificate{certificate}
	}
	if file := cmp.Or(o.caFile, r.caFile, r.setting("SNAKES_CACERT")); file != "" {
		server.TLS.RootCAs, err = systemRootsWith(file)
	}
	return server, err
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

// redisEndpoints returns the servers of c as Redis endpoints. Nodes serve both protocols on one port.
func (r *remoteCommands) redisEndpoints(c *client.Client, database int) (targets []redisimport.Endpoint) {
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
