package main

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/node/client"
)

// redisScheme is stricter than the check of import, because a prefix such as "redis:" is plausible.
var redisScheme = regexp.MustCompile(`(?i)^\s*(redis|valkey)s?://`)

// isRedisTarget reports whether export has a URL rather than a prefix as its argument.
func isRedisTarget(cmd *cobra.Command, args []string) bool {
	return slices.ContainsFunc(args, redisScheme.MatchString) && !cmd.Flags().Changed("name")
}

// checkExportArguments checks the argument, and that the flags apply to it. Its errors do not quote
// a URL, which may contain a password.
func checkExportArguments(cmd *cobra.Command, args []string, o redisOptions) error {
	if isRedisTarget(cmd, args) {
		if len(args) > 1 {
			return usageErrorf(cmd, "export takes either a PREFIX or a URL")
		}
		return rejectUnusedFlags(cmd, "an export to standard output",
			"format", "slash", cmd.Flags().ShorthandLookup("r").Name)
	}
	unused := append(o.tlsFlags(), "database", "if-absent", "skip-invalid")
	if err := rejectUnusedFlags(cmd, "an export to a Redis URL", unused...); err != nil {
		return err
	}
	return checkArguments("[PREFIX]")(cmd, args)
}

// exportRedis copies a database to the Redis server at rawURL.
func (r *remoteCommands) exportRedis(cmd *cobra.Command, rawURL string, options importOptions) error {
	target, err := r.parseRedisURL(rawURL, options.redis)
	if err != nil {
		return usageErrorf(cmd, "%v", err)
	}
	database, err := options.redis.databaseFor(cmd, target.Database)
	if err != nil {
		return err
	}
	return r.withClient(cmd.Context(), func(c *client.Client) error {
		x := &exporter{remoteCommands: r}
		if err := x.findScope(cmd.Context(), c, databasePrefix(database)); err != nil {
			return err
		}
		limited, cancel := r.withTimeout(cmd.Context())
		defer cancel()
		if _, err := c.Members(limited); err != nil { // explains a missing node or token
			return err
		}
		config := redisimport.Config{
			Source:   redisimport.FirstResponding(cmd.Context(), r.redisEndpoints(c, database)),
			Targets:  []redisimport.Endpoint{target},
			IsExport: true,
			Timeout:  r.idleTimeout(cmd),
		}
		out := r.newRedisReport("export", options)
		title := fmt.Sprintf("exporting database %d to %s", database, target)
		if err := out.run(cmd.Context(), config, title); err != nil {
			return err
		}
		x.warnOfScope()
		return out.checkFailures()
	})
}
