package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

const historyAdminHelp = `

This command needs the admin role and a majority of the members.`

// revisionRows is how many revisions are aligned and printed together, so that a long list needs little memory.
const revisionRows = 1000

func (r *remoteCommands) newHistoryCommand() *cobra.Command {
	subcommands := []*cobra.Command{
		r.newHistoryOn(), r.newHistoryOff(), r.newHistoryList(), r.newHistoryShow(), r.newHistoryErase(),
	}
	for _, cmd := range subcommands {
		if _, usage, _ := strings.Cut(cmd.Use, " "); cmd.Args == nil {
			cmd.Args = checkArguments(usage)
		}
		addNameFlag(cmd)
	}
	return addSubcommands(&cobra.Command{
		Use: "history COMMAND", Short: "Keep and show the earlier values of keys",
		Long: `With history on for a prefix, the cluster records each put and delete of its keys, with the time and
the author. 'snakes get --at' then prints an earlier value. Counters, locks, values with a TTL and
the keys of Redis databases are not recorded.

'snakes history COMMAND --help' describes each command.`,
		Example: `  snakes history on config/
  snakes history show config/web/port
  snakes get config/web/port --at 10m`,
	}, subcommands...)
}

func (r *remoteCommands) newHistoryOn() *cobra.Command {
	var limits client.HistoryLimits
	cmd := &cobra.Command{
		Use: "on PREFIX", Short: "Record the writes under a prefix, or change its limits",
		Long: `Turns history on for the keys that start with PREFIX. It applies on all nodes when the command
returns. If history is already on for PREFIX, only the given limits change.

Each revision is a copy of the value, and counts towards the size limit of a token. Every token that
can read a key can also read its earlier values. All nodes must run release 1.16.0 or later.` + historyAdminHelp,
		Example: "  snakes history on config/\n  snakes history on config/ --revisions 100 --max-age 90d",
		RunE: func(cmd *cobra.Command, args []string) error {
			r.setDefaultTimeout(cmd, tokenTimeout)
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				done, err := c.EnableHistory(ctx, args[0], limits)
				if err != nil {
					return err
				}
				fmt.Fprintf(r.stderr, "history is on for %s, with %s per key for %s\n",
					cli.Printable(done.Prefix), text.Pluralize(done.Revisions, "revision"),
					formatMaxAge(done.MaxAge()))
				r.warnOfUnconfirmed(done.Unconfirmed, "writes are recorded there as soon as a majority is reachable")
				return r.console().PrintResult(done, "")
			})
		},
	}
	cmd.Flags().Var((*positiveCount)(&limits.Revisions), "revisions",
		"keep this `NUMBER` of revisions per key, up to 1000 (default 20)")
	cmd.Flags().Var((*timeToLive)(&limits.MaxAge), "max-age",
		"keep a revision for this `TIME` after it was replaced (default 30d)")
	return cmd
}

// formatMaxAge returns an age in a form that --max-age accepts.
func formatMaxAge(age time.Duration) string {
	const day = 24 * time.Hour
	if age%day == 0 {
		return fmt.Sprintf("%dd", age/day)
	}
	return age.String()
}

func (r *remoteCommands) newHistoryOff() *cobra.Command {
	return &cobra.Command{
		Use: "off PREFIX", Short: "Stop recording a prefix, and delete its revisions",
		Long: `Turns history off for PREFIX, and deletes all its revisions. The current values remain. It asks for
confirmation, unless --yes is given. Exits with 3 if history is not on for exactly that prefix.

Run it for every prefix before a downgrade to a release before 1.16.0.` + historyAdminHelp,
		Example: "  snakes history off config/",
		RunE: func(cmd *cobra.Command, args []string) error {
			prefix := cli.Printable(args[0])
			what := fmt.Sprintf("This deletes the revisions of all keys that start with %s.", prefix)
			if err := r.console().Confirm(cmd.Context(), what); err != nil {
				return err
			}
			r.setDefaultTimeout(cmd, 0)
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				done, err := c.DisableHistory(ctx, args[0])
				if err != nil {
					return err
				}
				fmt.Fprintf(r.stderr, "history is off for %s; deleted %s\n",
					prefix, text.Pluralize(done.Deleted, "revision"))
				r.warnOfUnconfirmed(done.Unconfirmed, "it applies there as soon as a majority is reachable")
				return r.console().PrintResult(done, "")
			})
		},
	}
}

func (r *remoteCommands) newHistoryList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the prefixes with history",
		Long: `Lists the prefixes with history, and their limits. SINCE is when history was turned on, or a later
time up to which deleted keys may have left no revision.` + historyAdminHelp,
		Example: "  snakes history list",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				prefixes, err := c.HistoryPrefixes(ctx)
				if err != nil {
					return err
				}
				rows := []string{"PREFIX\tREVISIONS\tMAX-AGE\tSINCE"}
				for _, p := range prefixes {
					rows = append(rows, fmt.Sprintf("%s\t%d\t%s\t%s",
						cli.Printable(p.Prefix), p.Revisions, formatMaxAge(p.MaxAge()), p.Since.Format(time.RFC3339)))
				}
				return r.console().PrintResult(client.HistoryPrefixList{Prefixes: prefixes}, cli.AlignColumns(rows))
			})
		},
	}
}

func (r *remoteCommands) newHistoryShow() *cobra.Command {
	var prefix string
	cmd := &cobra.Command{
		Use: "show KEY | --prefix PREFIX", Short: "List the revisions of a key, or of all keys with a prefix",
		Long: `Lists the revisions of each key, starting with the newest. The author is the name of the token, or
the client's address if the cluster has no tokens. A scoped token sees only its own name. "gap"
marks a revision before which writes may be missing, because they were not recorded or were trimmed.

To print the value of a revision, pass its time to 'snakes get --at'. With -o json, it prints one
line per revision.`,
		Example: "  snakes history show config/web/port\n  snakes history show --prefix config/",
		Args: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("prefix") {
				return checkArguments("KEY")(cmd, args)
			}
			return rejectSingleKeyArgument(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return r.showPrefixHistory(cmd, prefix)
			}
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				history, err := c.History(ctx, args[0])
				if err == nil && !history.Enabled {
					err = fmt.Errorf("history is off for %s; to turn it on, run: snakes history on PREFIX", args[0])
				}
				if err != nil {
					return err
				}
				return r.printRevisions(history.Revisions, true)
			})
		},
	}
	cmd.Flags().StringVar(&prefix, "prefix", "", "list the revisions of all keys that start with `TEXT`")
	return cmd
}

func rejectSingleKeyArgument(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return usageErrorf(cmd, "--prefix cannot be used with a KEY (got %q)", args[0])
	}
	return nil
}

// showPrefixHistory prints the revisions under a prefix as they arrive. --timeout limits each wait for the node.
func (r *remoteCommands) showPrefixHistory(cmd *cobra.Command, prefix string) error {
	prefix, err := encodeKeyArgument(cmd, prefix, true)
	if err != nil {
		return err
	}
	return r.withClient(cmd.Context(), func(c *client.Client) error {
		timer := cli.NewIdleTimer(cmd.Context(), r.idleTimeout(cmd))
		defer timer.Stop()
		var unprinted []client.Revision
		isFirst := true
		for revision, err := range c.Revisions(timer.Context, prefix) {
			if err != nil {
				return timer.Explain(err)
			}
			timer.Pause()
			if unprinted = append(unprinted, revision); len(unprinted) == revisionRows {
				if err := r.printRevisions(unprinted, isFirst); err != nil {
					return err
				}
				unprinted = nil
				isFirst = false
			}
			timer.Restart()
		}
		return r.printRevisions(unprinted, isFirst)
	})
}

func (r *remoteCommands) printRevisions(revisions []client.Revision, hasHeader bool) error {
	var rows []string
	if hasHeader {
		rows = append(rows, "TIME\tAUTHOR\tSIZE\tNOTE\tKEY")
	}
	for _, revision := range revisions {
		if !r.wantsJSON() {
			rows = append(rows, formatRevision(revision))
		} else if err := r.console().PrintJSON(revision); err != nil {
			return err
		}
	}
	if r.wantsJSON() || rows == nil {
		return nil
	}
	return r.console().Print([]byte(cli.AlignColumns(rows)))
}

// formatRevision returns a table row. Its time is rounded up, so that it selects the revision in get --at.
func formatRevision(r client.Revision) string {
	size := fmt.Sprint(r.Size)
	if r.Deleted {
		size = "deleted"
	} else if r.Erased {
		size = "erased"
	}
	var notes []string
	if r.Current {
		notes = append(notes, "current")
	}
	if r.Gap {
		notes = append(notes, "gap")
	}
	return strings.Join([]string{
		r.Time.Add(time.Microsecond - 1).UTC().Format("2006-01-02T15:04:05.000000Z"),
		cmp.Or(cli.Printable(r.Author), "-"), size, cmp.Or(strings.Join(notes, ","), "-"), cli.Printable(r.Key),
	}, "\t")
}

func (r *remoteCommands) newHistoryErase() *cobra.Command {
	return &cobra.Command{
		Use: "erase KEY", Short: "Remove the earlier values of a key, such as a leaked secret",
		Long: `Removes the earlier values and the conflicting values of KEY. The times and authors of its revisions
remain. It asks for confirmation, unless --yes is given, and is safe to repeat.

The current value remains, so replace or delete it first. Older backups keep the erased values.` + historyAdminHelp,
		Example: "  snakes history erase config/web/password",
		RunE: func(cmd *cobra.Command, args []string) error {
			what := fmt.Sprintf("This permanently removes the earlier values of %s.", args[0])
			if err := r.console().Confirm(cmd.Context(), what); err != nil {
				return err
			}
			r.setDefaultTimeout(cmd, 0)
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				done, err := c.EraseHistory(ctx, args[0])
				if err != nil {
					return err
				}
				fmt.Fprintf(r.stderr, "erased %s and %s; the current value and older backups remain\n",
					text.Pluralize(done.Revisions, "earlier value"),
					text.Pluralize(done.Conflicts, "conflicting value"))
				return r.console().PrintResult(done, "")
			})
		},
	}
}

// getValueAt prints the value that key had at the time in the flag --at.
func (r *remoteCommands) getValueAt(cmd *cobra.Command, key string) error {
	if err := rejectUnusedFlags(cmd, "the current value", "ttl", "read-level"); err != nil {
		return err
	}
	at, err := client.ParseTime(cmd.Flag("at").Value.String(), time.Now())
	if err != nil {
		return usageErrorf(cmd, "--at %v", err)
	}
	return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
		value, err := c.GetAt(ctx, key, at)
		if err != nil {
			return err
		}
		if !r.wantsJSON() {
			return r.printValue(value)
		}
		return r.console().PrintJSON(struct {
			Key string    `json:"key"`
			At  time.Time `json:"at"`
			client.Content
		}{key, at.UTC(), client.ContentOf(&value)})
	})
}
