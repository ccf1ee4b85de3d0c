package main

import (
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/transfer"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/keyfile"
)

func (r *remoteCommands) newExportCommand() *cobra.Command {
	format := choice{string(keyfile.Lines), append([]string{string(keyfile.Etcdctl)}, keyfile.Formats...)}
	slash := false
	var level string
	var toRedis importOptions
	cmd := &cobra.Command{
		Use: "export [PREFIX|URL]", Short: "Export keys to Redis, as JSON, CSV or .env, or for etcd or Consul",
		Long: `Writes all keys, or those that start with PREFIX, and their values to standard output. --format is
one of:

  json     one line per key: {"key":"greeting","type":"text/plain; charset=utf-8","value":"hello"}
           Binary values use "base64" instead of "value", and "ends" is the expiry time.
           Only this format preserves TTLs, content types and the type of a collection.
  etcd     the output format of 'etcdctl get --prefix PREFIX -w json', which etcdctl cannot import
  etcdctl  a shell script that writes the keys to etcd: snakes export --format etcdctl | sh
  consul   input for 'consul kv import -'
  tree     nested JSON, without PREFIX: db/host becomes {"db":{"host":"a"}}
  env      variables for a shell or a .env file, without PREFIX: db/host becomes DB_HOST='a'
           The export fails if sh, Compose and dotenv would not all read a value back unchanged.
  csv      a table for spreadsheets, escaped so that no value is run as a formula

If the cluster has lost its majority, -r 1 exports what the node at --server has, which may be
incomplete. A token with a scope exports only the keys in that scope. Both cause a warning. Locks
are skipped, and named on standard error.

With a URL of the form redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], or rediss:// for TLS, the
command instead copies one database to a Redis or Valkey server, with all types and expiry times. It
replaces keys of the same name, and reports how many keys only that server has. --delete-stale deletes
those after a confirmation and a complete copy. The password can also be in REDISCLI_AUTH.

An export is not a snapshot: keys written while it runs may or may not be included. To back up a
cluster, use 'snakes backup'. --timeout is an idle timeout for the transfer (default 30s).`,
		Example: "  snakes export > keys.json\n  snakes export config/ --format consul | consul kv import -\n" +
			"  snakes export redis://redis.example.com:6379/1",
		Args: func(cmd *cobra.Command, args []string) error { return checkExportArguments(cmd, args, toRedis) },
		RunE: func(cmd *cobra.Command, args []string) error {
			if isRedisTarget(cmd, args) {
				return r.exportRedis(cmd, args[0], toRedis)
			}
			if slash && keyfile.Format(format.value) == keyfile.Consul {
				return usageErrorf(cmd,
					"--slash cannot be used with --format consul, because Consul rejects keys that start with a slash")
			}
			isLocal, err := parseSavedLevel(cmd, level)
			if err != nil {
				return err
			}
			export := transfer.TextExport{
				Format: keyfile.Format(format.value), Prefix: r.selection.prefixIn(args), AddsSlash: slash,
				Match: toRedis.Match, DatabasePrefix: r.selection.prefix, Excludes: r.selection.excludes,
			}
			if isLocal {
				export.Level = client.One
			}
			return r.withCluster(cmd, func(c *transfer.Cluster) error {
				return export.Run(cmd.Context(), c, r.stdout, r.stderr)
			})
		},
	}
	cmd.Flags().Var(&format, "format", "output format")
	cmd.Flags().BoolVar(&slash, "slash", false, "add a leading slash to each key, as is common in etcd")
	addSavedLevelFlag(cmd, &level)
	cmd.Flags().BoolVar(&toRedis.IfAbsent, "if-absent", false, "skip keys that already exist at URL")
	cmd.Flags().BoolVar(&toRedis.SkipInvalid, "skip-invalid", false, "succeed even if keys cannot be copied to URL")
	cmd.Flags().String("db", "", "export only the Redis database with this `NUMBER` (default: all keys, "+
		"or the number in URL); none selects the keys without a number")
	toRedis.addCopyFlags(cmd.Flags())
	toRedis.redis.addFlags(cmd.Flags(), "target")
	return cmd
}

// redisScheme is stricter than the check of import, because a prefix such as "redis:" is plausible.
var redisScheme = regexp.MustCompile(`(?i)^\s*(redis|valkey)s?://`)

// isRedisTarget reports whether export has a URL rather than a prefix as its argument.
func isRedisTarget(cmd *cobra.Command, args []string) bool {
	return slices.ContainsFunc(args, redisScheme.MatchString) && !cmd.Flags().Changed("name")
}

// checkExportArguments checks the argument, and that the flags apply to it. Its errors do not quote
// a URL, which may contain a password.
func checkExportArguments(cmd *cobra.Command, args []string, o importOptions) error {
	if err := o.checkPatterns(cmd); err != nil {
		return err
	}
	if isRedisTarget(cmd, args) {
		if len(args) > 1 {
			return usageErrorf(cmd, "export takes either a PREFIX or a URL")
		}
		return rejectUnusedFlags(cmd, "an export to standard output",
			"format", "slash", cmd.Flags().ShorthandLookup("r").Name)
	}
	unused := append(o.redis.tlsFlags(), "if-absent", "skip-invalid", "dry-run", "delete-stale")
	if err := rejectUnusedFlags(cmd, "an export to a Redis URL", unused...); err != nil {
		return err
	}
	return checkArguments("[PREFIX]")(cmd, args)
}

// exportRedis copies a database to the Redis server at rawURL.
func (r *remoteCommands) exportRedis(cmd *cobra.Command, rawURL string, options importOptions) error {
	target, database, err := r.resolveRedisURL(cmd, rawURL, options.redis)
	if err != nil {
		return err
	}
	job := r.newJob(cmd, options)
	return r.runJob(cmd, job, func(c *transfer.Cluster) error {
		return job.ExportDatabase(cmd.Context(), c, database, target)
	})
}
