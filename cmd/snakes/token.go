package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
)

// tokenFlags maps each flag of 'snakes token' to the action that it applies to.
var tokenFlags = [][2]string{
	{"role", "add"},
	{"db", "add"},
	{"prefix", "add"},
	{"max-size", "add"},
	{"evict", "add"},
	{"multi-key", "add"},
	{"bulk-delete", "add"},
	{"line", "remove"},
}

// tokenCommand edits a token file.
type tokenCommand struct {
	*remoteCommands
	role string
	line int
}

func (r *remoteCommands) newTokenCommand() *cobra.Command {
	t := &tokenCommand{remoteCommands: r}
	cmd := &cobra.Command{
		Use: "token add|list|remove|usage [NAME]", Short: "Manage access tokens, and show which are in use",
		Long: `Edits the token file of the nodes. The file is given by --token-file or SNAKES_TOKEN_FILE, or else
is the one that /etc/default/snakes names. It keeps its owner, mode and comments. After a change,
copy it to all nodes, which reload it without a restart.

  add NAME     generates a token for the application NAME, appends it to the file and prints it
  list         shows the name, role, scope and size limit of each token, but not the token itself
  remove NAME  revokes a token
  usage [NAME] asks the running members when each token was last used; only this action uses --server

--db and --prefix restrict a token to a Redis database or to the keys with a prefix. --max-size
limits the disk space that those keys may use. With --evict, they are a cache: old keys are deleted
when space or memory runs out, so keep no locks or queues there. --evict=volatile deletes only keys
with a TTL. --bulk-delete deny forbids FLUSHDB, FLUSHALL and deleting by prefix. A monitor token can
read metrics and status, but no keys.

To rotate a token, add another one with the same name, and switch the application to it. Once usage
shows that the old one is idle, remove it with --line.`,
		Example: `  snakes token add shop --db 1 --max-size 2GiB --token-file tokens.txt
  snakes token add cache --db 2 --max-size 2GiB --evict --token-file tokens.txt
  snakes token add web --role read --prefix config/web/ --token-file tokens.txt
  snakes token add prometheus --role monitor --token-file tokens.txt
  snakes token list --token-file tokens.txt
  snakes token remove shop --token-file tokens.txt`,
		ValidArgs: []string{"add", "list", "remove", "usage"},
		Args:      t.checkArguments,
		RunE:      t.run,
	}
	cmd.Flags().StringVar(&t.role, "role", "write", "the `ROLE` of the new token: monitor, read, write or admin")
	cmd.Flags().String("db", "", "restrict the new token to the Redis database with this `NUMBER`, from 0 to 9999")
	cmd.Flags().String("prefix", "", "restrict the new token to keys that start with this `TEXT`")
	cmd.Flags().String("max-size", "",
		"reject writes that add data once the token's keys use this `SIZE` on disk, such as 2GiB")
	cmd.Flags().String("evict", "", "delete old keys of the new token's scope at --max-size or when memory is short; "+
		"the `MODE` volatile spares keys without a TTL")
	cmd.Flag("evict").NoOptDefVal = "true"
	cmd.Flags().Var(new(newMultiKeyFlag()), "multi-key", multiKeyUsage)
	cmd.Flags().Var(&choice{"allow", []string{"allow", "deny"}}, "bulk-delete",
		"whether the new token may run FLUSHDB and FLUSHALL, and delete by prefix")
	cmd.Flags().IntVar(&t.line, "line", 0, "remove the token on the line with this `NUMBER`, as shown by list")
	for _, flag := range tokenFlags {
		if flag[1] == "add" {
			cmd.Flag(flag[0]).Value = &once{Value: cmd.Flag(flag[0]).Value}
		}
	}
	return cmd
}

func (t *tokenCommand) checkArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 || !slices.Contains(cmd.ValidArgs, args[0]) {
		return usageErrorf(cmd, "the first argument must be add, list, remove or usage")
	}
	action := args[0]
	names := len(args) - 1
	for _, flag := range tokenFlags {
		if cmd.Flags().Changed(flag[0]) && action != flag[1] {
			return usageErrorf(cmd, "--%s only applies to 'snakes token %s'", flag[0], flag[1])
		}
	}
	switch {
	case action == "usage" && names > 1:
		return usageErrorf(cmd, "usage takes at most one argument, the NAME of a token")
	case action == "list" && names > 0:
		return usageErrorf(cmd, "list takes no arguments; pass the file with --token-file")
	case action == "add" && names == 2 && cmd.Flags().Changed("evict") && slices.Contains(args, "volatile"):
		return usageErrorf(cmd, "write --evict=volatile, with an equals sign")
	case action == "add" && names != 1:
		return usageErrorf(cmd,
			"add takes one argument, the NAME of the application; pass everything else as flags, such as --db 1")
	case action == "remove" && (names > 1 || names == 0 && !cmd.Flags().Changed("line")):
		return usageErrorf(cmd, "remove takes the NAME of a token, --line NUMBER, or both")
	}
	return nil
}

func (t *tokenCommand) run(cmd *cobra.Command, args []string) error {
	name := strings.Join(args[1:], "")
	if args[0] == "usage" {
		return t.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
			return t.printTokenUsage(ctx, c, name)
		})
	}
	if err := rejectClientFlags(cmd, "token-file yes"); err != nil {
		return err
	}
	path := cmp.Or(t.tokenFile, t.setting("SNAKES_TOKEN_FILE"),
		readOptions(filepath.Join("/", packageOptions))["SNAKES_TOKEN_FILE"])
	switch {
	case path == "":
		return usageErrorf(cmd, "no token file is configured; pass --token-file FILE")
	case args[0] == "add":
		return t.add(cmd, path, name)
	case args[0] == "remove":
		return t.remove(path, name)
	}
	return t.list(path)
}

func (t *tokenCommand) add(cmd *cobra.Command, path, name string) error {
	role := token.ParseRole(t.role)
	if role == token.None {
		return usageErrorf(cmd, "--role must be monitor, read, write or admin, not %q", t.role)
	}
	attributes := map[string]string{"name": name}
	for _, attribute := range []string{"db", "prefix", "max-size", "evict", "multi-key", "bulk-delete"} {
		if flag := cmd.Flag(attribute); flag.Changed {
			attributes[attribute] = flag.Value.String()
		}
	}
	if evicts, err := strconv.ParseBool(attributes["evict"]); err == nil { // as for any boolean flag
		attributes["evict"] = strconv.FormatBool(evicts)
	}
	grant, err := token.NewGrant(role, attributes)
	if err != nil {
		return usageErrorf(cmd, "%v", err)
	}
	if err := t.confirmUnscopedEviction(cmd.Context(), grant); err != nil {
		return err
	}
	text, created, err := token.Add(path, grant)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintln(t.stdout, text); err != nil {
		return err
	}
	next := "copy it to all nodes, which reload it without a restart"
	if created {
		next = "the file is new, so copy it to all nodes and start each with --token-file " + path
	}
	fmt.Fprintf(t.stderr, "added %s (role %s, %s) to %s; %s\n", name, role, describeScope(grant), path, next)
	return t.warnOfEviction(path, grant)
}

// confirmUnscopedEviction warns if a new token would make the whole cluster a cache. It asks only on a terminal, so
// that scripts need no --yes.
func (t *tokenCommand) confirmUnscopedEviction(ctx context.Context, g token.Grant) error {
	if !g.Evict || g.Prefix != "" {
		return nil
	}
	keys := "all keys"
	if g.OnlyVolatile {
		keys += " with a TTL"
	}
	fmt.Fprintf(t.stderr, "warning: without --db or --prefix, %s can be evicted, in every database and even if this "+
		"token is never used; only the scopes of other tokens are exempt\n", keys)
	if !cli.IsTerminal(t.stdin) {
		return nil
	}
	return t.confirm(ctx, "This makes the whole cluster a cache.")
}

// warnOfEviction prints a warning if the new token shares its scope with a write token that has
// another setting of --evict.
func (t *tokenCommand) warnOfEviction(path string, added token.Grant) error {
	entries, err := token.List(path)
	for _, e := range entries {
		switch {
		case added.Role != token.Write || e.Role != token.Write || e.Prefix != added.Prefix:
		case e.Evict != added.Evict:
			fmt.Fprintf(t.stderr, "warning: %s (line %d) has the same scope, and only one of the two has --evict; "+
				"the keys of both can be evicted\n", e.Label(), e.Line)
		case e.OnlyVolatile != added.OnlyVolatile:
			fmt.Fprintf(t.stderr, "warning: %s (line %d) has the same scope, and only one of the two has "+
				"--evict=volatile; keys without a TTL can be evicted too\n", e.Label(), e.Line)
		}
	}
	return err
}

func (t *tokenCommand) remove(path, name string) error {
	var removed token.Entry
	err := token.Remove(path, func(entries []token.Entry) (int, error) {
		var lines []string
		for _, e := range entries {
			if (name == "" || e.Name == name) && (t.line == 0 && name != "" || e.Line == t.line) {
				removed = e
				lines = append(lines, strconv.Itoa(e.Line))
			}
		}
		switch len(lines) {
		case 0: // the name is not repeated, because it may be a token
			return 0, fmt.Errorf("no token matches; to see the names and lines, run: snakes token list --token-file %s",
				path)
		case 1:
			return removed.Line, nil
		}
		return 0, fmt.Errorf("the tokens on lines %s are all named %s; select one with --line",
			strings.Join(lines, ", "), name)
	})
	if err == nil {
		fmt.Fprintf(t.stderr, "removed %s (line %d) from %s; copy it to all nodes, which reload it without a restart\n",
			removed.Label(), removed.Line, path)
	}
	return err
}

func (t *tokenCommand) list(path string) error {
	entries, err := token.List(path)
	if err != nil {
		return err
	}
	table := tabwriter.NewWriter(t.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "LINE\tNAME\tROLE\tSCOPE\tMAX-SIZE")
	for _, e := range entries {
		limit := "-"
		if e.MaxSize != 0 {
			limit = e.MaxSizeText()
		}
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%s\n", e.Line, cmp.Or(e.Name, "-"), e.Role, describeScope(e.Grant), limit)
	}
	return table.Flush()
}

// describeScope describes the keys that a token can access, and its other restrictions except the size limit.
func describeScope(g token.Grant) string {
	words := token.Grant{
		Prefix: g.Prefix, Evict: g.Evict, OnlyVolatile: g.OnlyVolatile,
		NonAtomic: g.NonAtomic, DenyBulkDelete: g.DenyBulkDelete,
	}.Attributes()
	switch {
	case g.Role < token.Read:
		return "no keys"
	case g.Prefix == "":
		words = slices.Insert(words, 0, "all keys")
	}
	return strings.Join(words, " ")
}
