package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
)

// check prints the findings of a check, and fails if the database still has a fault afterwards.
func (d *databaseCommand) check(ctx context.Context, c *client.Client, existing []client.Database) error {
	ctx, cancel := d.withTimeout(ctx)
	defer cancel()
	result, err := c.CheckDatabase(ctx, d.number, d.repair)
	if err != nil {
		return d.explainMissingRoute(err, existing)
	}
	if err := d.printResult(result, describeCheck(result)); err != nil {
		return err
	}
	if result.Suspect {
		fmt.Fprintf(d.stderr, "warning: database %d stays suspect, because no check can detect a stale value; "+
			"restore it, or run: snakes db accept %[1]d\n", d.number)
	}
	switch {
	case result.CorruptKeys > 0:
		return fmt.Errorf("%s cannot be repaired; delete or replace them and repeat the check, or restore the database",
			pluralize(int(result.CorruptKeys), "corrupt key"))
	case !result.Repaired && (result.Keys != result.CountedKeys || result.UnusedPages > 0):
		return fmt.Errorf("database %d has faults; to repair them, run: snakes db check %[1]d --repair", d.number)
	}
	return nil
}

func describeCheck(result client.DatabaseCheck) string {
	var faults strings.Builder
	outcome := ""
	if result.Repaired {
		outcome = " (repaired)"
	}
	if result.HeadRebuilt {
		faults.WriteString("the head was unreadable (rebuilt without its last writes, and with redelivery off)\n")
	}
	if result.Keys != result.CountedKeys {
		fmt.Fprintf(&faults, "wrong key count: %d%s\n", result.CountedKeys, outcome)
	}
	if result.UnusedPages > 0 {
		fmt.Fprintf(&faults, "unused pages: %d%s\n", result.UnusedPages, outcome)
	}
	for _, corrupt := range result.Corrupt {
		fmt.Fprintf(&faults, "corrupt key %s: %s\n", printable(corrupt.Key), printable(corrupt.Reason))
	}
	if unnamed := int(result.CorruptKeys) - len(result.Corrupt); unnamed > 0 {
		fmt.Fprintf(&faults, "and %s\n", pluralize(unnamed, "more corrupt key"))
	}
	summary := fmt.Sprintf("database %d has %s and %s",
		result.Number, pluralize(int(result.Keys), "key"), pluralize(int(result.Pages), "page"))
	if faults.Len() == 0 {
		summary += ", and the check found no faults"
	}
	return summary + "\n" + faults.String()
}

func (d *databaseCommand) accept(ctx context.Context, c *client.Client, existing []client.Database) error {
	ctx, cancel := d.withTimeout(ctx)
	defer cancel()
	if err := c.AcceptDatabase(ctx, d.number); err != nil {
		return d.explainMissingRoute(err, existing)
	}
	fmt.Fprintf(d.stderr, "database %d is accepted, and is not suspect\n", d.number)
	return nil
}

// explainMissingRoute recognizes an old node by its reply that a listed database does not exist.
func (d *databaseCommand) explainMissingRoute(err error, existing []client.Database) error {
	isReady := func(db client.Database) bool { return db.Number == d.number && db.State == "ready" }
	rejection, ok := errors.AsType[*client.Error](err)
	if ok && rejection.Code == "not-found" && slices.ContainsFunc(existing, isReady) {
		return errors.New("db check and db accept need a node of release 1.5.0 or later; select one with --server")
	}
	return err
}
