package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
)

// These paragraphs appear in the help of several subcommands.
const (
	storedTokenHelp = `

This command needs an admin token and a majority of the members. The default --timeout is 15s.`

	tokenAttributeHelp = `

--db and --prefix restrict a token to a Redis database or to the keys with a prefix. --max-size
limits the disk space that those keys may use. With --evict, they are a cache: old keys are deleted
when space or memory runs out, so keep no locks or queues there. A monitor token can read metrics
and status, but no keys.`

	tokenFileHelp = `

The token file is the one in --token-file or SNAKES_TOKEN_FILE, or else the one that
/etc/default/snakes names.`

	tokenFileEditHelp = tokenFileHelp + ` It keeps its owner, mode and comments. Copy it to all nodes, which
reload it without a restart.`
)

func (r *remoteCommands) newTokenCommand() *cobra.Command {
	t := &tokenCommand{remoteCommands: r}
	return addSubcommands(&cobra.Command{
		Use: "token COMMAND", Short: "Manage access tokens, and show which are in use",
		Long: `The cluster stores the tokens of applications, so you create or revoke one through any node. Admin
tokens are in each node's token file, which can have other tokens too.

'snakes token COMMAND --help' describes each command.`,
		Example: `  snakes token create shop --db 1 --max-size 2GiB > shop.token
  snakes token list --stored
  snakes token revoke shop`,
	}, t.newCreate(), t.newRotate(), t.newUpdate(), t.newRevoke(), t.newList(), t.newUsage(), t.newAdd(), t.newRemove())
}

func (t *tokenCommand) newCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Generate a token that the cluster stores",
		Long: "Generates a token for the application NAME, and prints it once. The cluster stores its hash." +
			tokenAttributeHelp + storedTokenHelp,
		Example: `  snakes token create shop --db 1 --max-size 2GiB > shop.token
  snakes token create shop-cache --db 2 --max-size 1GiB --evict
  snakes token create web --role read --prefix config/web/
  snakes token create prometheus --role monitor`,
		Args: cobra.MatchAll(checkNewTokenName, func(cmd *cobra.Command, _ []string) error {
			if token.ParseRole(t.role) == token.Admin {
				return usageErrorf(cmd,
					"the cluster stores no admin tokens; add one to the token file with 'snakes token add'")
			}
			return nil
		}),
		RunE: withTokenName(t.create),
	}
	t.addGrantFlags(cmd, "monitor, read or write")
	return cmd
}

func (t *tokenCommand) newRotate() *cobra.Command {
	return t.addSelection(&cobra.Command{
		Use: "rotate [NAME] [--id ID]", Short: "Generate a second token with the same role and attributes",
		Long: `Generates a second stored token with the same name, role and attributes, and prints it once. The old
token remains valid. Switch the application to the new token. Once 'snakes token usage' shows that
the old one is idle, revoke it with the command that rotate has printed.` + storedTokenHelp,
		Example: "  snakes token rotate shop > new.token",
		RunE:    withTokenName(t.rotate),
	})
}

func (t *tokenCommand) newUpdate() *cobra.Command {
	cmd := t.addSelection(&cobra.Command{
		Use: "update [NAME] [--id ID] --max-size SIZE", Short: "Change the size limit of stored tokens",
		Long: `Sets the size limit of all stored write tokens with the same name and scope. It asks for
confirmation if the limit is below the current usage, or if a cache would have no limit.` + storedTokenHelp,
		Example: "  snakes token update shop --max-size 4GiB\n  snakes token update shop --max-size none",
		RunE:    withTokenName(t.update),
	})
	cmd.Args = cobra.MatchAll(cmd.Args, func(cmd *cobra.Command, _ []string) error {
		if !cmd.Flags().Changed("max-size") {
			return usageErrorf(cmd, "update needs --max-size, with a size such as 4GiB or with none")
		}
		return nil
	})
	cmd.Flags().String("max-size", "", "the new limit, as a `SIZE` such as 4GiB; none removes the limit")
	rejectRepetition(cmd, "max-size")
	return cmd
}

func (t *tokenCommand) newRevoke() *cobra.Command {
	return t.addSelection(&cobra.Command{
		Use: "revoke [NAME] [--id ID]", Short: "Revoke a stored token on all nodes",
		Long: `Revokes a stored token on all nodes, including for open connections. If several tokens have the same
NAME, select one with --id.` + storedTokenHelp,
		Example: "  snakes token revoke shop\n  snakes token revoke --id 1f29be4a",
		RunE:    withTokenName(t.revoke),
	})
}

func (t *tokenCommand) newList() *cobra.Command {
	cmd := &cobra.Command{
		Use: "list [--stored]", Short: "Show the tokens of the token file or of the cluster",
		Long: `Shows the line, name, role, scope and size limit of each token in the token file.` + tokenFileHelp + `

With --stored, it shows the tokens that the cluster stores, with their IDs. That needs an admin
token and a majority of the members, and the default --timeout is 15s.`,
		Example: "  snakes token list --stored\n  snakes token list --token-file tokens.txt",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usageErrorf(cmd, "list takes no arguments; pass the file with --token-file")
			}
			return nil
		},
		RunE: t.list,
	}
	cmd.Flags().BoolVar(&t.isStored, "stored", false, "list the tokens that the cluster stores instead of a file")
	return cmd
}

func (t *tokenCommand) newUsage() *cobra.Command {
	return &cobra.Command{
		Use: "usage [NAME]", Short: "Show when each token was last used on each node",
		Long: `Shows when each token, or each token with this NAME, was last used on each node since that node
started. It needs a token without a scope, and exits with 1 if a member is missing from the result.`,
		Example: "  snakes token usage\n  snakes token usage shop",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return usageErrorf(cmd, "usage takes at most one argument, the NAME of a token")
			}
			return nil
		},
		RunE: withTokenName(func(cmd *cobra.Command, name string) error {
			return t.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return t.printTokenUsage(ctx, c, name)
			})
		}),
	}
}

func (t *tokenCommand) newAdd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Generate a token in the token file",
		Long: "Generates a token for the application NAME, appends it to the token file, and prints it." +
			tokenFileEditHelp + tokenAttributeHelp,
		Example:     "  snakes token add operator --role admin --token-file tokens.txt",
		Annotations: localWithTokens,
		Args:        checkNewTokenName,
		RunE:        withTokenName(t.add),
	}
	t.addGrantFlags(cmd, "monitor, read, write or admin")
	return cmd
}

func (t *tokenCommand) newRemove() *cobra.Command {
	cmd := &cobra.Command{
		Use: "remove [NAME] [--line NUMBER]", Short: "Remove a token from the token file",
		Long: "Removes a token from the token file. If several tokens have the same NAME, select one with --line." +
			tokenFileEditHelp,
		Example:     "  snakes token remove operator --token-file tokens.txt\n  snakes token remove --line 3",
		Annotations: localWithTokens,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 || len(args) == 0 && !cmd.Flags().Changed("line") {
				return usageErrorf(cmd, "remove takes the NAME of a token, --line NUMBER, or both")
			}
			return nil
		},
		RunE: withTokenName(t.remove),
	}
	cmd.Flags().IntVar(&t.line, "line", 0,
		"remove the token on the line with this `NUMBER`, as shown by 'snakes token list'")
	return cmd
}

// withTokenName returns a RunE function that calls run with the NAME argument, or with "" if there is none.
func withTokenName(run func(cmd *cobra.Command, name string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error { return run(cmd, strings.Join(args, "")) }
}

// addGrantFlags adds the flags for the role and the attributes of a new token. roles lists the valid roles.
func (t *tokenCommand) addGrantFlags(cmd *cobra.Command, roles string) {
	f := cmd.Flags()
	f.StringVar(&t.role, "role", "write", "the `ROLE` of the token: "+roles)
	f.String("db", "", "restrict the token to the Redis database with this `NUMBER`, from 0 to 9999")
	f.String("prefix", "", "restrict the token to keys that start with this `TEXT`")
	f.String("max-size", "", "reject writes that add data once the token's keys use this `SIZE` on disk, such as 2GiB")
	f.String("evict", "", "delete old keys of the token's scope at --max-size or when memory is short; "+
		"the `MODE` volatile spares keys without a TTL")
	f.Lookup("evict").NoOptDefVal = "true"
	f.Var(&choice{"allow", []string{"allow", "deny"}}, "bulk-delete",
		"whether the token may run FLUSHDB and FLUSHALL, and delete by prefix")
	rejectRepetition(cmd, "role")
	rejectRepetition(cmd, tokenAttributes...)
}

func checkNewTokenName(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 2 && cmd.Flags().Changed("evict") && slices.Contains(args, "volatile"):
		return usageErrorf(cmd, "write --evict=volatile, with an equals sign")
	case len(args) != 1:
		return usageErrorf(cmd, "%s takes one argument, the NAME of the application; "+
			"pass everything else as flags, such as --db 1", cmd.Name())
	}
	return nil
}

// addSelection makes cmd select a stored token by its NAME, by --id or by both. It returns cmd.
func (t *tokenCommand) addSelection(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&t.id, "id", "", "select the token with this `ID`, as shown by 'snakes token list --stored'")
	rejectRepetition(cmd, "id")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) > 1, t.id == "" && (len(args) == 0 || args[0] == "" || cmd.Flags().Changed("id")):
			return usageErrorf(cmd, "%s takes the NAME of a token, --id ID, or both", cmd.Name())
		case slices.ContainsFunc(args, token.LooksStored) || token.LooksStored(t.id):
			return usageErrorf(cmd, "%s takes the name or the ID of a token, not the token itself; "+
				"to see them, run: snakes token list --stored", cmd.Name())
		}
		return nil
	}
	return cmd
}
