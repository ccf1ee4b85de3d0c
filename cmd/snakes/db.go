package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/verdict"
)

// databaseTimeout is the default timeout of create, which waits for all members, and of drop and check,
// which visit all keys.
const databaseTimeout = 10 * time.Minute

// databaseCommand manages atomic databases.
type databaseCommand struct {
	*remoteCommands
	number    int
	atomic    bool
	redeliver bool
	repair    bool
}

func (r *remoteCommands) newDatabaseCommand() *cobra.Command {
	d := &databaseCommand{remoteCommands: r}
	cmd := &cobra.Command{
		Use:   "db create|list|drop|check|accept [NUMBER]",
		Short: "Manage atomic databases, for job queues and multi-key scripts",
		Long: `Manages atomic databases: numbered Redis databases in which transactions and scripts may use several
keys, and which support blocking pops and streams. Ordinary databases exist without being created.

  create NUMBER --atomic  makes an empty database from 0 to 9999 atomic; all members must be alive
  list                    shows the atomic databases
  drop NUMBER             deletes an atomic database; if it has keys, it asks for confirmation
  check NUMBER            checks the key count and the pages, and exits with 1 if a fault remains
  accept NUMBER           accepts the content of a database that is suspect after a recovery

All but list need the admin role, and their default --timeout is 10m. While an atomic database
exists, releases before 1.4.0 cannot join the cluster or open its data directories.

An atomic database 0 has the prefix 0/ like the others, and needs release 1.5.0. Existing keys without
a number stay where they are for HTTP clients, but Redis clients stop seeing them, so create asks for
confirmation. Nodes that are started with --atomic-db create their databases automatically.

Clients can use a database during a check. --repair corrects the key count, deletes unused pages and
rebuilds an unreadable head. It names the keys that it cannot repair. A check cannot detect a stale
value, so a suspect database stays suspect until you restore, accept or drop it.

With --redeliver, a popped element returns to its key if the reply does not reach the client. That
keeps jobs from being lost, but can duplicate the tokens of a list-based semaphore. Repeating create
changes nothing, except that --redeliver and --redeliver=false switch redelivery on and off.`,
		Example: `  snakes db create 9 --atomic --redeliver
  snakes db list
  snakes db check 9 --repair
  snakes db drop 9`,
		ValidArgs: []string{"create", "list", "drop", "check", "accept"},
		Args:      d.checkArguments,
		RunE:      d.run,
	}
	cmd.Flags().BoolVar(&d.atomic, "atomic", false, "create an atomic database (required)")
	cmd.Flags().BoolVar(&d.redeliver, "redeliver", false, "return popped elements to their key if the reply is lost")
	cmd.Flags().String("db", "", "alternative to the argument `NUMBER`")
	cmd.Flags().BoolVar(&d.repair, "repair", false, "repair the faults that check finds, where possible")
	return cmd
}

func (d *databaseCommand) checkArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 || !slices.Contains(cmd.ValidArgs, args[0]) {
		return usageErrorf(cmd, "the first argument must be create, list, drop, check or accept")
	}
	action := args[0]
	if flag := cmd.Flag("db"); flag.Changed {
		args = append(slices.Clip(args), flag.Value.String())
	}
	for _, flag := range []string{"atomic", "redeliver"} {
		if cmd.Flags().Changed(flag) && action != "create" {
			return usageErrorf(cmd, "--%s only applies to 'snakes db create'", flag)
		}
	}
	switch {
	case cmd.Flags().Changed("repair") && action != "check":
		return usageErrorf(cmd, "--repair only applies to 'snakes db check'")
	case action == "list" && len(args) > 1:
		return usageErrorf(cmd, "list takes no arguments")
	case action == "list":
		return nil
	case len(args) > 2 && cmd.Flags().Changed("redeliver"):
		return usageErrorf(cmd, "create takes one argument; to switch redelivery off, write --redeliver=false")
	case len(args) != 2:
		return usageErrorf(cmd, "%s takes one argument, the NUMBER of a database", action)
	case action == "create" && !d.atomic:
		return usageErrorf(cmd, "create needs --atomic; ordinary databases exist without being created")
	}
	number, err := strconv.Atoi(args[1])
	if err != nil || !isDatabaseNumber(number) {
		return usageErrorf(cmd, "the number of an atomic database must be from 0 to %d, not %q",
			token.MaxDatabase, args[1])
	}
	d.number = number
	return nil
}

func isDatabaseNumber(number int) bool { return 0 <= number && number <= token.MaxDatabase }

func (d *databaseCommand) run(cmd *cobra.Command, args []string) error {
	ctx := cmd.Context()
	return d.withClient(ctx, func(c *client.Client) error {
		existing, err := d.fetch(ctx, c)
		if err != nil {
			return err
		}
		if !cmd.Flags().Changed("timeout") {
			d.timeout = databaseTimeout
		}
		switch args[0] {
		case "create":
			return d.create(ctx, c, cmd.Flags().Changed("redeliver"))
		case "drop":
			return d.drop(ctx, c, existing)
		case "check":
			return d.check(ctx, c, existing)
		case "accept":
			return d.accept(ctx, c, existing)
		}
		return d.list(existing)
	})
}

// fetch returns the atomic databases. It also detects a node that is unresponsive or too old.
func (d *databaseCommand) fetch(ctx context.Context, c *client.Client) ([]client.Database, error) {
	ctx, cancel := d.withTimeout(ctx)
	defer cancel()
	databases, err := c.Databases(ctx)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == "not-found" {
		return nil, errors.New("atomic databases need release 1.4.0 or later on all members; upgrade this node first")
	}
	return databases, err
}

func (d *databaseCommand) create(ctx context.Context, c *client.Client, setsRedelivery bool) error {
	var options client.DatabaseOptions
	if setsRedelivery {
		options.Redeliver = &d.redeliver
	}
	request := func() (client.Database, error) {
		ctx, cancel := d.withTimeout(ctx)
		defer cancel()
		return c.CreateAtomicDatabase(ctx, d.number, options)
	}
	database, err := request()
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == "shared-keys" {
		const what = "Database 0 has keys. They stay where they are for HTTP clients, but Redis clients stop " +
			"seeing them, and their connections to database 0 are closed."
		const alternative = " To leave database 0 as it is, give the application a token whose db is another " +
			"atomic database."
		if err := d.confirm(ctx, what+alternative); err != nil {
			return err
		}
		if d.yes {
			fmt.Fprintln(d.stderr, "warning:", what)
		}
		options.Force = true
		database, err = request()
	}
	if err != nil {
		return err
	}
	text := fmt.Sprintf("database %d is atomic, and redelivery is %s\n", d.number, onOrOff(database.Redeliver))
	err = d.printResult(database, text)
	if d.redeliver {
		fmt.Fprintln(d.stderr, "warning: redelivery can run a job twice, "+
			"and can duplicate the tokens of a list-based semaphore")
	}
	return err
}

func (d *databaseCommand) list(databases []client.Database) error {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "DATABASE\tSTATE\tREDELIVERY\tKEYS")
	for _, db := range databases {
		state := db.State
		if db.Suspect {
			state += "(suspect)"
		}
		fmt.Fprintf(table, "%d\t%s\t%s\t%d\n", db.Number, state, onOrOff(db.Redeliver), db.Keys)
	}
	_ = table.Flush() // writing to a buffer does not fail
	return d.printResult(client.DatabaseList{Databases: databases}, text.String())
}

// drop forces the request only after a confirmation, so it fails if an empty database has got a key since.
func (d *databaseCommand) drop(ctx context.Context, c *client.Client, existing []client.Database) error {
	force := d.yes
	for _, db := range existing {
		keys := pluralize(int(db.Keys), "key")
		switch {
		case db.Number != d.number:
			continue
		case db.State == "unreadable":
			keys = "all its keys"
		case db.Keys == 0 && db.Held == 0 && !db.Suspect: // the count of a suspect database may be wrong
			continue
		}
		what := fmt.Sprintf("This permanently deletes database %d with %s.", db.Number, keys)
		if err := d.confirm(ctx, what); err != nil {
			return err
		}
		force = true
	}
	ctx, cancel := d.withTimeout(ctx)
	defer cancel()
	if err := c.DropDatabase(ctx, d.number, force); err != nil {
		return err
	}
	fmt.Fprintf(d.stderr, "database %d was dropped\n", d.number)
	return nil
}

func onOrOff(isOn bool) string {
	if isOn {
		return "on"
	}
	return "off"
}

// describeAtomicDatabases returns the line for 'snakes status', which is empty without atomic databases.
func describeAtomicDatabases(numbers []int) string {
	if len(numbers) == 0 {
		return ""
	}
	return "atomic databases: " + verdict.FormatRanges(numbers) + "\n"
}
