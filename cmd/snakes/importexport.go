package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/cmd/snakes/internal/transfer"
	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
)

// This file connects the commands import and export to package transfer.

func (r *remoteCommands) newJob(cmd *cobra.Command, options importOptions) *transfer.Job {
	return transfer.NewJob(cmd.Name(), options.Options, r.console())
}

// runJob calls run with the cluster. With -o json, it prints the result of the job, even after an error.
func (r *remoteCommands) runJob(cmd *cobra.Command, job *transfer.Job, run func(*transfer.Cluster) error) error {
	err := r.withCluster(cmd, run)
	if !r.wantsJSON() {
		return err
	}
	result := job.Result()
	if err != nil {
		result.Error = errorText(err)
	}
	return cmp.Or(err, r.console().PrintJSON(result))
}

// withCluster calls f with the cluster of the configured servers.
func (r *remoteCommands) withCluster(cmd *cobra.Command, f func(*transfer.Cluster) error) error {
	return r.withClient(cmd.Context(), func(c *client.Client) error {
		own := *r // the result of the import is all that belongs on standard output
		own.stdout = r.stderr
		own.output.value = "table"
		own.timeout = databaseTimeout
		cluster := &transfer.Cluster{
			Client: c, Token: r.token, RootCAs: r.rootCAs, IsDefault: r.local != nil,
			Timeout: r.timeout, IdleTimeout: r.idleTimeout(cmd),
			CreateDatabase: func(ctx context.Context, number int) error {
				return (&databaseCommand{remoteCommands: &own}).createOne(ctx, c, number, client.DatabaseOptions{})
			},
		}
		if r.local != nil {
			cluster.Token = cmp.Or(r.token, r.local.token)
			cluster.Dial = r.local.dial
		}
		return f(cluster)
	})
}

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
			cli.Printable(text), token.MaxDatabase)
	}
	return database, nil
}

// resolveRedisURL returns the server for a URL, and the corresponding database in the cluster.
func (r *remoteCommands) resolveRedisURL(
	cmd *cobra.Command, rawURL string, o redisOptions,
) (server redisimport.Endpoint, database int, err error) {
	if server, err = r.parseRedisURL(rawURL, o); err != nil {
		return server, 0, usageErrorf(cmd, "%v", err)
	}
	database, err = databaseFor(cmd, server.Database)
	return server, database, err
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
		certificate, err := certs.LoadKeyPair(o.certFile, cmp.Or(o.keyFile, o.certFile))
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
