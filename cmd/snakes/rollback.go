package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/plan"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// rollbackCommand holds the state of one run of 'snakes rollback'.
type rollbackCommand struct {
	*remoteCommands
	key, prefix, to string
	result          rollbackResult
}

// rollbackResult is what rollback prints with -o json.
type rollbackResult struct {
	DryRun    bool        `json:"dry_run"`
	To        time.Time   `json:"to"`
	Added     int         `json:"added"`
	Changed   int         `json:"changed"`
	Deleted   int         `json:"deleted"`
	Unchanged int         `json:"unchanged"`
	Kept      int         `json:"kept"`
	Steps     []plan.Step `json:"steps,omitempty"`
	Conflicts []string    `json:"conflicts,omitempty"`
	Since     time.Time   `json:"since,omitzero"`
	Undo      time.Time   `json:"undo,omitzero"`
	Error     string      `json:"error,omitempty"`
}

func (r *remoteCommands) newRollbackCommand() *cobra.Command {
	b := &rollbackCommand{remoteCommands: r}
	cmd := &cobra.Command{
		Use: "rollback [PREFIX | --key KEY] --to TIME", Short: "Return keys to their values at an earlier time",
		Long: `Returns KEY, or the keys that start with PREFIX, to their state at TIME. It restores changed and
deleted values, and deletes the keys that were created since. History must have been on for these
keys; see 'snakes history'.

It lists the changes and asks for confirmation, unless --yes is given. It names and leaves alone
locks, values with a TTL, counters, and keys whose state at TIME is unknown. If that applies to all
keys, the exit code is 1. A key that is written during the rollback keeps its new value, and the exit
code is then 6.

A rollback is not atomic, but it is safe to repeat with the same absolute TIME. Its writes are new
revisions, so another rollback can undo it.

--timeout is an idle timeout (default 30s).`,
		Example: "  snakes rollback config/web/ --to 10m\n" +
			"  snakes rollback --key config/web/port --to 2026-01-31T14:30Z --dry-run",
		Args: checkArguments("[PREFIX]"),
		RunE: b.run,
	}
	cmd.Flags().StringVar(&b.key, "key", "", "roll back only this `KEY`")
	cmd.Flags().StringVar(&b.to, "to", "",
		"the `TIME` to return to, such as 2026-01-31T14:30Z, or 10m for ten minutes ago")
	cmd.Flags().BoolVar(&b.result.DryRun, "dry-run", false, "list the changes without writing anything")
	return cmd
}

func (b *rollbackCommand) run(cmd *cobra.Command, args []string) error {
	if err := b.parseArguments(cmd, args); err != nil {
		return err
	}
	err := b.withClient(cmd.Context(), func(c *client.Client) error {
		p := &plan.Rollback{Cluster: plan.Cluster{Client: c, Timeout: b.idleTimeout(cmd)}, At: b.result.To}
		return b.rollBack(cmd.Context(), p)
	})
	if err != nil {
		b.result.Error = errorText(err)
	}
	return cmp.Or(err, b.console().PrintResult(b.result, ""))
}

func (b *rollbackCommand) parseArguments(cmd *cobra.Command, args []string) (err error) {
	to, err := client.ParseTime(b.to, time.Now())
	b.result.To = to.Truncate(time.Microsecond).UTC()
	switch {
	case (len(args) == 0) == (b.key == ""):
		return usageErrorf(cmd, "rollback requires either a PREFIX or --key KEY")
	case err != nil:
		return usageErrorf(cmd, "--to %v", err)
	case time.Until(to) > time.Minute: // the clocks of the nodes may be slightly ahead
		return usageErrorf(cmd, "--to %s is in the future; check its time zone", formatExactTime(b.result.To))
	case b.key == "":
		b.prefix = args[0]
		return nil
	}
	b.key, err = encodeKeyArgument(cmd, b.key, false)
	return err
}

func formatExactTime(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func (b *rollbackCommand) rollBack(ctx context.Context, p *plan.Rollback) (err error) {
	if b.key != "" {
		err = p.ReadKey(ctx, b.key)
	} else {
		err = p.ReadPrefix(ctx, b.prefix)
	}
	if err != nil {
		return err
	}
	counts := b.printPlan(p)
	writes := counts[plan.Add] + counts[plan.Change] + counts[plan.Delete]
	to := formatExactTime(p.At)
	switch {
	case writes+counts[plan.Unchanged] == 0 && (counts[plan.Keep] > 0 || p.At.Before(p.Since)):
		return fmt.Errorf("no key can be rolled back to %s; 'snakes history show' lists the revisions", to)
	case writes == 0:
		b.printCounts(counts, "nothing to roll back to "+to)
		return nil
	case b.result.DryRun:
		b.printCounts(counts, "would roll back to "+to)
		return nil
	}
	what := fmt.Sprintf("This returns %s to the state at %s.", text.Pluralize(writes, "key"), to)
	if err := b.console().Confirm(ctx, what); err != nil {
		return err
	}
	return b.apply(ctx, p)
}

// printPlan prints the keys that differ, without their values, and returns the number of keys for each action.
func (b *rollbackCommand) printPlan(p *plan.Rollback) map[plan.Action]int {
	counts := make(map[plan.Action]int)
	for _, step := range p.Steps() {
		counts[step.Action]++
		if step.Action != plan.Unchanged {
			b.result.Steps = append(b.result.Steps, step)
			fmt.Fprintln(b.stderr, step)
		}
	}
	b.result.Unchanged = counts[plan.Unchanged]
	b.result.Kept = counts[plan.Keep]
	if p.At.Before(p.Since) {
		b.result.Since = p.Since
		fmt.Fprintf(b.stderr, "warning: the history may lack keys that were deleted before %s, "+
			"which the rollback cannot restore\n", formatExactTime(p.Since))
	}
	return counts
}

func (b *rollbackCommand) printCounts(writes map[plan.Action]int, title string) {
	r := &b.result
	r.Added = writes[plan.Add]
	r.Changed = writes[plan.Change]
	r.Deleted = writes[plan.Delete]
	fmt.Fprintf(b.stderr, "%s: %d added, %d changed, %d deleted, %d unchanged, %d left alone\n",
		title, r.Added, r.Changed, r.Deleted, r.Unchanged, r.Kept+len(r.Conflicts))
}

func (b *rollbackCommand) apply(ctx context.Context, p *plan.Rollback) error {
	outcome, err := p.Apply(ctx)
	b.result.Conflicts = outcome.Conflicts
	for _, key := range outcome.Conflicts {
		fmt.Fprintln(b.stderr, plan.Step{Key: key, Action: plan.Keep, Reason: "it was written during the rollback"})
	}
	to := formatExactTime(p.At)
	if err != nil {
		b.printCounts(outcome.Applied, "stopped after a failure")
		return fmt.Errorf("the rollback is incomplete; repeat it with --to %s: %w", to, err)
	}
	b.printCounts(outcome.Applied, "rolled back to "+to)
	if len(outcome.Applied) > 0 {
		if b.result.Undo, err = p.UndoTime(ctx, outcome); err != nil {
			fmt.Fprintf(b.stderr, "warning: the time for undoing the rollback is unknown: %s\n", errorText(err))
		} else {
			fmt.Fprintf(b.stderr, "To undo this, repeat the command with --to %s\n", formatExactTime(b.result.Undo))
		}
	}
	if len(outcome.Conflicts) > 0 {
		return fmt.Errorf("%w: %s written during the rollback; to undo that too, repeat the command with --to %s",
			client.ErrPrecondition, text.Count(len(outcome.Conflicts), "key was", "keys were"), to)
	}
	return nil
}
