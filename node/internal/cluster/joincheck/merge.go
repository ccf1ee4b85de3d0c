package joincheck

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/dbhealth"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/router"
	"github.com/protocol7/snakes/node/text"
)

// ErrMergeCancelled is the reason for a node to restart with its data if [Merge.IsOutdated].
var ErrMergeCancelled = errors.New("a client has written to a database or created a token since the merge was checked")

// Merge keeps a single-node cluster from merging into another cluster if that would drop data.
type Merge struct {
	Store     *disk.Store
	Databases router.Databases
	// Listed has the lists of databases that this node creates, in the syntax of admin.ParseList.
	Listed          []string
	HasStoredTokens func() bool
	// ViewAt requests the view of a member of the other cluster.
	ViewAt func(ctx context.Context, id, address string) (client.Members, error)
	// Address returns the advertised address of this node.
	Address func() string
	// FormatCommand returns the command line that runs a snakes command on the node at address.
	FormatCommand func(command, address string) string
	Logger        hclog.Logger

	// checked has the databases whose keys Check has found mergeable. It is nil until then.
	checked atomic.Pointer[[]int]
}

// Check implements membership.Config.CheckMerge. Package aside cannot write keys from or to a
// database, so this node stays out if it has any.
func (c *Merge) Check(ctx context.Context, id, address string) error {
	if c.HasStoredTokens() {
		return fmt.Errorf("joining the cluster at %s would drop this node's stored tokens, so its data is untouched. "+
			"%s. Then create the tokens again", address, c.adviseJoin(address))
	}
	if c.Databases.Catalogue.HasSharedRedisKeys() { // the mark is merged with them
		if err := c.Databases.Catalogue.MarkShared(ctx); err != nil {
			return fmt.Errorf("record that database 0 is shared: %w", err)
		}
	}
	used := c.usedDatabases()
	lost := slices.DeleteFunc(slices.Clone(used), func(number int) bool { return !c.Databases.Store.HasHead(number) })
	if len(lost) == 0 && len(used) > 0 {
		view, err := c.ViewAt(ctx, id, address)
		isSynced := slices.ContainsFunc(view.Members, func(m client.Member) bool { return m.ID == id && m.Synced })
		if !isSynced {
			c.Logger.Debug("no list of databases", "address", address, "error", err)
			return fmt.Errorf("this node has keys to merge, and waits until the member at %s has caught up and "+
				"reports its databases; to stay a separate cluster, restart this node without --join", address)
		}
		exists := databasesAfterJoin(&view, c.Listed)
		lost = slices.DeleteFunc(slices.Clone(used), func(number int) bool { return !exists[number] })
	}
	if len(lost) > 0 {
		advice := c.adviseJoin(address)
		if lost[0] == 0 && c.Databases.Catalogue.HasSharedRedisKeys() {
			advice += fmt.Sprintf(". If Redis clients need its keys without a number, run '%s' before the export; "+
				"otherwise that command with --yes instead of --copy is enough to merge",
				c.FormatCommand("db create 0 --copy", c.Address()))
		}
		return fmt.Errorf("joining the cluster at %s would drop this node's keys in %s (%s), "+
			"so its data is untouched. %s",
			address, text.Count(len(lost), "database", "databases"), text.FormatRanges(lost), advice)
	}
	c.checked.Store(&used)
	return nil
}

// adviseJoin returns the steps with which a node that cannot merge joins the cluster at address. No step deletes
// or overwrites a key of that cluster, as a restore would. Each command names its node, because two clusters are
// involved. The export must not use -r 1, which can miss the latest writes to a database.
func (c *Merge) adviseJoin(address string) string {
	return fmt.Sprintf("If its data is not needed, stop it, move its data directory aside, and start it with --join. "+
		"To keep its keys, first restart it without --join and run '%s > before-join.json', "+
		"and after it has joined, run '%s', which keeps the cluster's values",
		c.FormatCommand("export", c.Address()), c.FormatCommand("import before-join.json --if-absent", address))
}

// usedDatabases returns the numbers of the databases with live keys under their prefixes, in ascending order.
// Keys without a number count for database 0 only if Redis clients may need them. HTTP clients keep seeing them.
func (c *Merge) usedDatabases() []int {
	numbers := slices.AppendSeq(c.Databases.Store.Local(), maps.Keys(c.Store.Databases()))
	isShared := c.Databases.Catalogue.HasSharedRedisKeys()
	if isShared {
		numbers = append(numbers, 0)
	}
	slices.Sort(numbers)
	return slices.DeleteFunc(slices.Compact(numbers), func(number int) bool {
		if number == 0 && isShared {
			return false
		}
		return !c.Databases.Store.HasLiveKeys(number, c.Store.Usage(head.Prefix(number)).Keys)
	})
}

// databasesAfterJoin returns the databases that exist in the cluster of view, or that its nodes or this one
// are going to create. own is this node's --atomic-db.
func databasesAfterJoin(view *client.Members, own []string) map[int]bool {
	lists := slices.Clone(own)
	for _, m := range view.Members {
		if m.Settings != nil && m.Settings.Flags["--atomic-db"] != "" {
			lists = append(lists, m.Settings.Flags["--atomic-db"])
		}
	}
	exists := make(map[int]bool)
	for _, list := range lists {
		listed, _ := admin.ParseList([]string{list}) // each node has validated its flag
		for number := range listed {
			exists[number] = true
		}
	}
	for _, health := range view.DatabaseHealth {
		if health.State != dbhealth.Lost {
			exists[health.Number] = health.State != dbhealth.Ordinary
		}
	}
	return exists
}

// IsOutdated reports whether the result of Check no longer holds. Clients can write until the node
// has stopped.
func (c *Merge) IsOutdated() bool {
	checked := c.checked.Load()
	if checked != nil && c.HasStoredTokens() {
		return true
	}
	return checked != nil && slices.ContainsFunc(c.usedDatabases(), func(number int) bool {
		return c.Databases.Store.HasHead(number) || !slices.Contains(*checked, number)
	})
}
