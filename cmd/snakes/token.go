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

// tokenAttributes are the flags that correspond to the attributes of a token.
var tokenAttributes = []string{"db", "prefix", "max-size", "evict", "multi-key", "bulk-delete"}

// tokenFlags lists the flags of 'snakes token' with the actions that they apply to.
var tokenFlags = []struct{ names, actions []string }{
	{[]string{"role", "db", "prefix", "evict", "multi-key", "bulk-delete"}, []string{"add", "create"}},
	{[]string{"max-size"}, []string{"add", "create", "update"}},
	{[]string{"line"}, []string{"remove"}},
	{[]string{"id"}, []string{"revoke", "rotate", "update"}},
	{[]string{"stored"}, []string{"list"}},
}

// tokenCommand changes the stored tokens, or edits a token file.
type tokenCommand struct {
	*remoteCommands
	role     string
	line     int
	id       string
	isStored bool
}

func (r *remoteCommands) newTokenCommand() *cobra.Command {
	t := &tokenCommand{remoteCommands: r}
	cmd := &cobra.Command{
		Use:   "token create|rotate|update|revoke|list|usage|add|remove [NAME]",
		Short: "Manage access tokens, and show which are in use",
		Long: `The cluster stores the tokens of applications, so you create or revoke one through any node. That
needs an admin token and a majority of the members. The default --timeout for it is 15s.

  create NAME    generates a token for the application NAME, and prints it once
  list --stored  shows the ID, name, role, scope and size limit of each stored token
  rotate NAME    generates a second token with the same role and attributes
  update NAME    sets --max-size for the write tokens with that name; none removes the limit
  revoke NAME    revokes a stored token on all nodes
  usage [NAME]   shows when each token was last used on each node

--db and --prefix restrict a token to a Redis database or to the keys with a prefix. --max-size
limits the disk space that those keys may use. With --evict, they are a cache: old keys are deleted
when space or memory runs out, so keep no locks or queues there. --evict=volatile deletes only keys
with a TTL. --bulk-delete deny forbids FLUSHDB, FLUSHALL and deleting by prefix. A monitor token can
read metrics and status, but no keys.

After rotate, switch the application to the new token. Once usage shows that the old one is idle,
revoke it with the command that rotate has printed.

Admin tokens are in each node's token file, which can have other tokens too. The following actions
edit the file in --token-file or SNAKES_TOKEN_FILE, or else the one that /etc/default/snakes names.
It keeps its owner, mode and comments. Copy it to all nodes, which reload it without a restart.

  add NAME       like create, but appends the token to the file
  list           shows the tokens in the file
  remove NAME    removes a token from the file; --line selects one of several`,
		Example: `  snakes token create shop --db 1 --max-size 2GiB > shop.token
  snakes token create shop-cache --db 2 --max-size 1GiB --evict
  snakes token create web --role read --prefix config/web/
  snakes token create prometheus --role monitor
  snakes token list --stored
  snakes token rotate shop > new.token
  snakes token update shop --max-size 4GiB
  snakes token revoke shop
  snakes token add operator --role admin --token-file tokens.txt`,
		ValidArgs: []string{"create", "rotate", "update", "revoke", "list", "usage", "add", "remove"},
		Args:      t.checkArguments,
		RunE:      t.run,
	}
	cmd.Flags().StringVar(&t.role, "role", "write",
		"the `ROLE` of the new token: monitor, read, write or, in a file, admin")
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
	cmd.Flags().StringVar(&t.id, "id", "", "select the token with this `ID`, as shown by list --stored")
	cmd.Flags().BoolVar(&t.isStored, "stored", false, "list the tokens that the cluster stores instead of a file")
	for _, name := range append([]string{"role", "id"}, tokenAttributes...) {
		cmd.Flag(name).Value = &once{Value: cmd.Flag(name).Value}
	}
	return cmd
}

func (t *tokenCommand) checkArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 || !slices.Contains(cmd.ValidArgs, args[0]) {
		return usageErrorf(cmd, "the first argument must be create, rotate, update, revoke, list, usage, add or remove")
	}
	action := args[0]
	names := len(args) - 1
	for _, flags := range tokenFlags {
		i := slices.IndexFunc(flags.names, cmd.Flags().Changed)
		if i >= 0 && !slices.Contains(flags.actions, action) {
			return usageErrorf(cmd, "--%s only applies to 'snakes token %s'",
				flags.names[i], strings.Join(flags.actions, "' and '"))
		}
	}
	isNew := action == "add" || action == "create"
	selectsStored := action == "revoke" || action == "rotate" || action == "update"
	switch {
	case action == "usage" && names > 1:
		return usageErrorf(cmd, "usage takes at most one argument, the NAME of a token")
	case action == "list" && names > 0:
		return usageErrorf(cmd, "list takes no arguments; pass the file with --token-file")
	case isNew && names == 2 && cmd.Flags().Changed("evict") && slices.Contains(args, "volatile"):
		return usageErrorf(cmd, "write --evict=volatile, with an equals sign")
	case isNew && names != 1:
		return usageErrorf(cmd,
			"%s takes one argument, the NAME of the application; pass everything else as flags, such as --db 1", action)
	case action == "create" && token.ParseRole(t.role) == token.Admin:
		return usageErrorf(cmd, "the cluster stores no admin tokens; add one to the token file with 'snakes token add'")
	case selectsStored && (names > 1 || t.id == "" && (names == 0 || args[1] == "" || cmd.Flags().Changed("id"))):
		return usageErrorf(cmd, "%s takes the NAME of a token, --id ID, or both", action)
	case selectsStored && (slices.ContainsFunc(args, token.LooksStored) || token.LooksStored(t.id)):
		return usageErrorf(cmd, "%s takes the name or the ID of a token, not the token itself; "+
			"to see them, run: snakes token list --stored", action)
	case action == "update" && !cmd.Flags().Changed("max-size"):
		return usageErrorf(cmd, "update needs --max-size, with a size such as 4GiB or with none")
	case action == "remove" && (names > 1 || names == 0 && !cmd.Flags().Changed("line")):
		return usageErrorf(cmd, "remove takes the NAME of a token, --line NUMBER, or both")
	}
	return nil
}

func (t *tokenCommand) run(cmd *cobra.Command, args []string) error {
	name := strings.Join(args[1:], "")
	switch {
	case args[0] == "create":
		return t.create(cmd, name)
	case args[0] == "rotate":
		return t.rotate(cmd, name)
	case args[0] == "update":
		return t.update(cmd, name)
	case args[0] == "revoke":
		return t.revoke(cmd, name)
	case t.isStored:
		return t.listStored(cmd)
	case args[0] == "list" && cmd.Flags().Changed("server"):
		return usageErrorf(cmd, "--server only applies to list with --stored, which shows the tokens of the cluster")
	case args[0] == "usage":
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
	case path == "" && args[0] == "list":
		return usageErrorf(cmd, "no token file is configured; pass --token-file FILE, or --stored for stored tokens")
	case path == "":
		return usageErrorf(cmd, "no token file is configured; pass --token-file FILE")
	case args[0] == "add":
		return t.add(cmd, path, name)
	case args[0] == "remove":
		return t.remove(path, name)
	}
	return t.list(path)
}

// parseGrant returns the permissions and the attributes of a new token.
func (t *tokenCommand) parseGrant(cmd *cobra.Command, name string) (token.Grant, map[string]string, error) {
	role := token.ParseRole(t.role)
	if role == token.None {
		return token.Grant{}, nil, usageErrorf(cmd, "--role must be monitor, read, write or admin, not %q", t.role)
	}
	attributes := map[string]string{"name": name}
	for _, attribute := range tokenAttributes {
		if flag := cmd.Flag(attribute); flag.Changed {
			attributes[attribute] = flag.Value.String()
		}
	}
	if evicts, err := strconv.ParseBool(attributes["evict"]); err == nil { // as for any boolean flag
		attributes["evict"] = strconv.FormatBool(evicts)
	}
	grant, err := token.NewGrant(role, attributes)
	if err != nil {
		return token.Grant{}, nil, usageErrorf(cmd, "%v", err)
	}
	return grant, attributes, t.confirmUnscopedEviction(cmd.Context(), grant)
}

func (t *tokenCommand) add(cmd *cobra.Command, path, name string) error {
	grant, _, err := t.parseGrant(cmd, name)
	if err != nil {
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
	fmt.Fprintf(t.stderr, "added %s (role %s, %s) to %s; %s\n", name, grant.Role, describeScope(grant), path, next)
	entries, err := token.List(path)
	for _, e := range entries {
		t.warnOfMismatch(grant, e.Grant, fmt.Sprint("line ", e.Line))
	}
	return err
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

// warnOfMismatch prints a warning if the new token has more rights than another one of its name, or if it shares its
// scope with a write token that has another setting of --evict. where is the line or the ID of that token.
func (t *tokenCommand) warnOfMismatch(added, other token.Grant, where string) {
	if added.Name == other.Name && added.Exceeds(other) {
		fmt.Fprintf(t.stderr, "warning: the new token has more rights than the other one of that name "+
			"(%s, role %s, %s); 'snakes token rotate' keeps the attributes of a stored token\n",
			where, other.Role, strings.Join(other.Attributes(), " "))
	}
	switch {
	case added.Role != token.Write || other.Role != token.Write || other.Prefix != added.Prefix:
	case other.Evict != added.Evict:
		fmt.Fprintf(t.stderr, "warning: %s (%s) has the same scope, and only one of the two has --evict; "+
			"the keys of both can be evicted\n", other.Label(), where)
	case other.OnlyVolatile != added.OnlyVolatile:
		fmt.Fprintf(t.stderr, "warning: %s (%s) has the same scope, and only one of the two has "+
			"--evict=volatile; keys without a TTL can be evicted too\n", other.Label(), where)
	}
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
	defer fmt.Fprintln(t.stderr, "this is only the token file; for the tokens that the cluster stores, pass --stored")
	table := tabwriter.NewWriter(t.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "LINE\tNAME\tROLE\tSCOPE\tMAX-SIZE")
	for _, e := range entries {
		limit := describeLimit(e.Grant)
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%s\n", e.Line, cmp.Or(e.Name, "-"), e.Role, describeScope(e.Grant), limit)
	}
	return table.Flush()
}

func describeLimit(g token.Grant) string {
	if g.MaxSize == 0 {
		return "-"
	}
	return g.MaxSizeText()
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
