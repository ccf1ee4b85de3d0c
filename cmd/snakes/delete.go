package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

func (r *remoteCommands) newDeleteCommand() *cobra.Command {
	var level string
	var condition client.Condition
	var many client.PrefixDeletion
	cmd := &cobra.Command{
		Use:        "delete KEY | --prefix PREFIX | --all",
		Short:      "Delete a key, or all keys with a prefix",
		SuggestFor: []string{"del", "rm", "remove"},
		Long: `Deletes a key. Deleting a key that does not exist succeeds. If --if-match does not match, nothing is
deleted and the exit code is 6.

With --prefix or --all, it deletes all matching keys that exist when the command starts. Keys
written after that are kept. It asks for confirmation, unless --yes is given, and prints the number
of deleted keys. If it is interrupted, it prints a --marker from which to resume.`,
		Example: "  snakes delete greeting\n  snakes delete greeting -w all\n  snakes delete --prefix user/",
		Args: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("prefix") && !many.All {
				return checkArguments("KEY")(cmd, args)
			}
			return rejectSingleKeyFlags(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				prefix, err := encodeKeyArgument(cmd, many.Prefix, true)
				if err != nil {
					return err
				}
				many.Prefix = prefix
				return r.deleteMany(cmd, many)
			}
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				receipt, err := c.DeleteIf(ctx, args[0], condition, client.Level(level))
				return r.printWritten(args[0], receipt, err)
			})
		},
	}
	addLevelFlag(cmd.Flags(), &level, "write-level", "w", "store the deletion")
	addMatchFlag(cmd.Flags(), &condition)
	cmd.Flags().StringVar(&many.Prefix, "prefix", "", "delete all keys that start with `TEXT`")
	cmd.Flags().BoolVar(&many.All, "all", false, "delete all keys")
	cmd.Flags().StringVar(&many.Marker, "marker", "",
		"resume an interrupted deletion from the `MARKER` that it printed")
	return cmd
}

// rejectSingleKeyFlags rejects the arguments and flags that conflict with --prefix and --all.
func rejectSingleKeyFlags(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return usageErrorf(cmd, "--prefix and --all cannot be used with a KEY (got %q)", args[0])
	}
	return rejectUnusedFlags(cmd, "a single KEY", "write-level", "if-match")
}

// deleteMany runs a bulk delete. It has no timeout unless --timeout is given.
func (r *remoteCommands) deleteMany(cmd *cobra.Command, many client.PrefixDeletion) error {
	if !r.yes {
		what, err := r.describeDeletion(cmd.Context(), many)
		if err != nil {
			return err
		}
		if err := r.console().Confirm(cmd.Context(), what); err != nil {
			return err
		}
	}
	r.setDefaultTimeout(cmd, 0)
	return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
		done, err := c.DeletePrefix(ctx, many)
		if r.wantsJSON() {
			return cmp.Or(err, r.console().PrintJSON(done))
		}
		if err == nil || done.Deleted > 0 {
			fmt.Fprintf(r.stderr, "deleted %s\n", text.Pluralize(done.Deleted, "key"))
		}
		if err != nil && done.Marker != "" {
			fmt.Fprintf(r.stderr, "To delete the rest, repeat the command with --marker %s\n",
				text.Quote(done.Marker))
		}
		return err
	})
}

// describeDeletion describes a bulk delete for the confirmation prompt.
func (r *remoteCommands) describeDeletion(ctx context.Context, many client.PrefixDeletion) (string, error) {
	cluster, err := r.requestMembers(ctx)
	if !many.All {
		return fmt.Sprintf("This deletes all keys that start with %s in cluster %s.",
			cli.Printable(many.Prefix), cli.Printable(cluster.Cluster)), err
	}
	keys := uint64(0) // the maximum, because a member that is catching up has fewer
	for _, m := range cluster.Members {
		keys = max(keys, m.Keys)
	}
	return fmt.Sprintf("This deletes everything in cluster %s: %s.",
		cli.Printable(cluster.Cluster), text.Pluralize(keys, "key")), err
}
