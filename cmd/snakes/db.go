package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/verdict"
)

// databaseTimeout is the default timeout of create, which waits for all members, and of drop and check,
// which visit all keys.
const databaseTimeout = 10 * time.Minute

// maxCreatedDatabases keeps a mistyped range from creating thousands of databases.
const maxCreatedDatabases = 256

// databaseCommand manages atomic databases.
type databaseCommand struct {
	*remoteCommands
	numbers   []int // ascending
	atomic    bool
	redeliver bool
	repair    bool
}

func (r *remoteCommands) newDatabaseCommand() *cobra.Command {
	d := &databaseCommand{remoteCommands: r}
	cmd := &cobra.Command{
		Use:   "db create|list|drop|check|accept [NUMBERS]",
		Short: "Manage atomic databases, for job queues and multi-key scripts",
		Long: `Manages atomic databases: numbered Redis databases in which transactions and scripts may use several
keys, and which support blocking pops and streams. Ordinary databases exist without being created.

  create NUMBERS --atomic  makes empty databases from 0 to 9999 atomic; all members must be alive
  list                     shows the atomic databases
  drop NUMBER              deletes an atomic database; if it has keys, it asks for confirmation
  check NUMBERS            checks the key count and the pages, and exits with 1 if a fault remains
  accept NUMBERS           accepts the content of databases that are suspect after a recovery

NUMBERS is a number, a range or a list, such as 0-8,12. check and accept skip the ordinary databases
in a range. With -o json, create and check print one line for each database.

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
		Example: `  snakes db create 0-15 --atomic
  snakes db create 9 --atomic --redeliver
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
	for _, item := range splitLists(args[1:]) {
		first, last, ok := token.ParseDatabaseRange(item)
		if strings.HasSuffix(item, ":redeliver") {
			return usageErrorf(cmd, "write --redeliver instead of :redeliver")
		}
		if !ok {
			return usageErrorf(cmd, "the number of an atomic database must be from 0 to %d, "+
				"or an ascending range such as 0-15, not %q", token.MaxDatabase, item)
		}
		for number := first; number <= last; number++ {
			d.numbers = append(d.numbers, number)
		}
	}
	slices.Sort(d.numbers)
	d.numbers = slices.Compact(d.numbers)
	switch {
	case action == "drop" && len(d.numbers) > 1:
		return usageErrorf(cmd, "drop deletes one database at a time")
	case action == "create" && len(d.numbers) > maxCreatedDatabases:
		return usageErrorf(cmd, "create takes at most %d databases at a time", maxCreatedDatabases)
	}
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

// create creates the databases in ascending order, and stops at the first error.
func (d *databaseCommand) create(ctx context.Context, c *client.Client, setsRedelivery bool) error {
	var options client.DatabaseOptions
	if setsRedelivery {
		options.Redeliver = &d.redeliver
	}
	for _, number := range d.numbers {
		if err := d.createOne(ctx, c, number, options); err != nil {
			return err
		}
	}
	if d.redeliver {
		fmt.Fprintln(d.stderr, "warning: redelivery can run a job twice, "+
			"and can duplicate the tokens of a list-based semaphore")
	}
	return nil
}

func (d *databaseCommand) createOne(
	ctx context.Context, c *client.Client, number int, options client.DatabaseOptions,
) error {
	request := func() (client.Database, error) {
		ctx, cancel := d.withTimeout(ctx)
		defer cancel()
		return c.CreateAtomicDatabase(ctx, number, options)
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
	text := fmt.Sprintf("database %d is atomic, and redelivery is %s\n", number, onOrOff(database.Redeliver))
	return d.printResult(database, text)
}

func (d *databaseCommand) list(databases []client.Database) error {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "DATABASE\tSTATE\tREDELIVERY\tKEYS")
	for _, db := range databases {
		state := db.State
		if db.Health != nil && len(db.Health.Warnings) > 0 {
			state += "(" + strings.Join(db.Health.Warnings, ",") + ")"
		} else if db.Suspect { // nodes before 1.6.0 send no warnings
			state += "(suspect)"
		}
		fmt.Fprintf(table, "%d\t%s\t%s\t%d\n", db.Number, state, onOrOff(db.Redeliver), db.Keys)
	}
	_ = table.Flush() // writing to a buffer does not fail
	return d.printResult(client.DatabaseList{Databases: databases}, text.String())
}

// drop forces the request only after a confirmation, so it fails if an empty database has got a key since.
func (d *databaseCommand) drop(ctx context.Context, c *client.Client, existing []client.Database) error {
	number := d.numbers[0]
	force := d.yes
	for _, db := range existing {
		keys := cli.Pluralize(int(db.Keys), "key")
		switch {
		case db.Number != number:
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
	if err := c.DropDatabase(ctx, number, force); err != nil {
		return err
	}
	fmt.Fprintf(d.stderr, "database %d was dropped\n", number)
	return nil
}

func onOrOff(isOn bool) string {
	if isOn {
		return "on"
	}
	return "off"
}

// describeSubject returns the start of a sentence, such as "database 9 is" or "databases 0-15 are".
func describeSubject(numbers []int, singular, plural string) string {
	if len(numbers) == 1 {
		return fmt.Sprintf("database %d %s", numbers[0], singular)
	}
	return fmt.Sprintf("databases %s %s", verdict.FormatRanges(numbers), plural)
}

// describeAtomicDatabases returns the line for 'snakes status', which is empty without atomic databases.
func describeAtomicDatabases(numbers []int) string {
	if len(numbers) == 0 {
		return ""
	}
	return "atomic databases: " + verdict.FormatRanges(numbers) + "\n"
}
