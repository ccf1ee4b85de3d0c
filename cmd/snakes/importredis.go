package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/url"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/textfile"
)

const (
	// maxRedisDatabase is the highest database number of a node.
	maxRedisDatabase = 9999
	// progressLogInterval is how often an import from Redis prints its progress without a terminal.
	progressLogInterval = 5 * time.Second
)

// redisOptions are the flags of import and export that only apply to Redis data.
type redisOptions struct {
	database                  int    // in the cluster
	side                      string // of the Redis server: "source" or "target"
	caFile, certFile, keyFile string
}

func (o *redisOptions) tlsFlags() []string {
	return []string{o.side + "-cacert", o.side + "-cert", o.side + "-key"}
}

func (o *redisOptions) addFlags(f *pflag.FlagSet, side string) {
	o.side = side
	f.IntVar(&o.database, "database", 0, "`NUMBER` of the database in snakes (default: the same as in Redis)")
	f.StringVar(&o.caFile, side+"-cacert", "",
		"`FILE` with additional CA certificates to trust for a rediss URL (default --cacert)")
	f.StringVar(&o.certFile, side+"-cert", "", "`FILE` with a client certificate for a rediss URL")
	f.StringVar(&o.keyFile, side+"-key", "",
		"`FILE` with the key for --"+side+"-cert, if that file does not contain it")
}

// databaseFor returns the database in the cluster that corresponds to one in Redis.
func (o *redisOptions) databaseFor(cmd *cobra.Command, database int) (int, error) {
	if cmd.Flags().Changed("database") {
		database = o.database
	}
	if database < 0 || database > maxRedisDatabase {
		return 0, usageErrorf(cmd, "snakes has no database %d; pass --database with a number from 0 to %d",
			database, maxRedisDatabase)
	}
	return database, nil
}

// importRedis copies the Redis database at rawURL.
func (r *remoteCommands) importRedis(cmd *cobra.Command, rawURL string, options importOptions) error {
	source, err := r.parseRedisURL(rawURL, options.redis)
	if err != nil {
		return usageErrorf(cmd, "%v", err)
	}
	out := r.newRedisReport("import", options)
	if err := r.importDatabase(cmd, source.String(), redisimport.Config{Source: source}, out); err != nil {
		return err
	}
	return out.checkFailures()
}

// importDatabase copies the source of config, which messages call name, into the cluster.
func (r *remoteCommands) importDatabase(
	cmd *cobra.Command, name string, config redisimport.Config, out *redisReport,
) error {
	database, err := out.options.redis.databaseFor(cmd, config.Source.Database)
	if err != nil {
		return err
	}
	return r.withClient(cmd.Context(), func(c *client.Client) error {
		config.Targets = r.redisEndpoints(c, database)
		config.Timeout = r.timeout
		if out.options.dryRun {
			config.Predict, err = r.predictRedisWrites(cmd.Context(), c, database, out.options)
			if err != nil {
				return err
			}
		}
		return out.run(cmd.Context(), config, fmt.Sprintf("importing %s into database %d", name, database))
	})
}

// databasePrefix returns the start of the keys in a database.
func databasePrefix(database int) string {
	if database == 0 {
		return ""
	}
	return fmt.Sprintf("%d/", database)
}

// predictRedisWrites returns the value of redisimport.Config.Predict for a dry run.
func (r *remoteCommands) predictRedisWrites(
	ctx context.Context, c *client.Client, database int, options importOptions,
) (func(name string, size int64) (bool, error), error) {
	start := databasePrefix(database) + options.prefix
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
