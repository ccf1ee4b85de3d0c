package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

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
	target, err := r.parseRedisURL(rawURL, options.redis)
	if err != nil {
		return usageErrorf(cmd, "%v", err)
	}
	database, err := databaseFor(cmd, target.Database)
	if err != nil {
		return err
	}
	ctx := cmd.Context()
	out := r.newRedisReport("export", options)
	err = r.withClient(ctx, func(c *client.Client) error {
		members, err := r.requestMembers(ctx) // also explains a missing node or token
		if err != nil {
			return err
		}
		if err := checkExportScope(members, database, out); err != nil {
			return err
		}
		d := &databaseCopy{name: fmt.Sprintf("database %d", database), config: redisimport.Config{
			Source:   redisimport.FirstResponding(ctx, r.redisEndpoints(c, database)),
			Targets:  []redisimport.Endpoint{target},
			IsExport: true,
			Timeout:  r.idleTimeout(cmd),
		}}
		d.title = fmt.Sprintf("exporting %s to %s", d.name, target)
		if err := out.open(ctx, d); err != nil {
			return err
		}
		defer d.Close()
		if d.survey, err = d.Survey(ctx); err != nil {
			return err
		}
		if err := r.confirmDeletion(ctx, options, d); err != nil {
			return err
		}
		return out.runAll(ctx, d)
	})
	return r.finishCopy(&out.result, err)
}

// checkExportScope reports a token that hides keys of the database. Their copies would look stale.
func checkExportScope(members client.Members, database int, out *redisReport) error {
	prefix := fmt.Sprintf("%d/", database)
	if database == 0 && !slices.Contains(members.AtomicDatabases, 0) {
		prefix = ""
	}
	switch {
	case members.Access == nil || strings.HasPrefix(prefix, members.Access.Prefix):
	case out.options.deleteStale:
		return fmt.Errorf("--delete-stale needs a token that can read all of database %d", database)
	default:
		out.note(fmt.Sprintf(scopeWarning, printable(members.Access.Prefix)))
	}
	return nil
}
