package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/client"
)

// Backup saves a backup of the cluster at location: a file, a directory, an S3 URL, or "-" for standard output. It
// returns an error if the saved backup is incomplete.
func (r *Runner) Backup(
	ctx context.Context, location string, options client.BackupOptions, recipients backupstore.Recipients,
) error {
	target, err := r.createTarget(ctx, location, backup.Scope(options.Keys).IsAll() && !options.Local)
	if err != nil {
		return err
	}
	defer target.discard()
	return r.WithClient(ctx, func(c *client.Client) error {
		return r.saveBackup(ctx, c, target, recipients, options)
	})
}

// saveBackup writes a backup to target and verifies it as it arrives. It fails if the transfer
// stalls for IdleTimeout.
func (r *Runner) saveBackup(
	ctx context.Context, c *client.Client, target backupTarget, recipients backupstore.Recipients,
	options client.BackupOptions,
) error {
	timer := cli.NewIdleTimer(ctx, r.IdleTimeout)
	defer timer.Stop()
	body, receipt, err := c.BackupWith(timer.Context, options)
	if err != nil {
		return cli.SuggestLocal(timer.Explain(err))
	}
	defer body.Close()
	reader := &transferReader{Reader: body, timer: timer, progress: cli.NewProgress(r.Stderr, "backup")}
	summary, err := target.save(ctx, reader, recipients)
	reader.progress.Clear()
	switch {
	case errors.Is(err, backup.ErrDamaged):
		return fmt.Errorf("backup: nothing was saved: %w", timer.Explain(err))
	case err != nil:
		return fmt.Errorf("backup: %w", timer.Explain(err))
	}
	if err := r.WarnOfMissing(receipt, nil); err != nil {
		return err
	}
	if summary.Location != "" && !r.JSON {
		fmt.Fprintln(r.Stderr, "saved as", summary.Location)
	}
	if _, isOutput := target.(outputTarget); isOutput {
		fmt.Fprintln(r.Stderr, summary)
		r.warnOfSuspect(summary.Suspect)
		return summary.checkComplete()
	}
	return cmp.Or(r.printSummary(summary), summary.checkComplete())
}
