package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// checkIsNewest returns an error if the cluster has a later scheduled backup than file, and the directory of file
// lacks it. Unless that directory is shared, each machine has only the backups that it took.
func (r *Runner) checkIsNewest(ctx context.Context, c *client.Client, file *backupFile) error {
	chosen, _ := backupstore.ParseName(filepath.Base(file.name)) // chooseBackup has parsed it
	newest, holder, err := r.findNewerBackup(ctx, c, chosen)
	if err != nil {
		return err
	}
	if _, err := os.Stat(file.store.Location(newest.String())); err == nil {
		return nil
	}
	return fmt.Errorf("the node %s has a newer backup, %s; nothing was restored\n"+
		"Run this command on that node's machine. To restore the older backup anyway:\n  $ snakes restore %s%s",
		cli.Printable(holder), newest, text.Quote(file.name), r.Flags)
}

// noBackupError reports that a directory or an S3 prefix has no usable backup.
type noBackupError struct{ error }

// describeBackupHolder returns a further line for a noBackupError that names the node with the newest backup, or "".
func (r *Runner) describeBackupHolder(ctx context.Context) (line string) {
	_ = r.WithClient(ctx, func(c *client.Client) error { // the missing backup is the error to report
		newest, holder, err := r.findNewerBackup(ctx, c, backupstore.Name{})
		if holder != "" {
			line = fmt.Sprintf("\nThe node %s took the newest backup, %s. "+
				"Run this command on that node's machine, with its --backup-to.", cli.Printable(holder), newest)
		}
		return err
	})
	return line
}

// findNewerBackup returns the cluster's newest scheduled backup and the node that took it. It returns known, which
// may be zero, and no node unless that backup is a later one of the same cluster.
func (r *Runner) findNewerBackup(
	ctx context.Context, c *client.Client, known backupstore.Name,
) (newest backupstore.Name, holder string, _ error) {
	ctx, cancel := cli.WithTimeout(ctx, r.Timeout)
	defer cancel()
	views, err := c.Survey(ctx)
	newest = known
	for _, v := range views {
		last := cmp.Or(v.Members.Backups.LastScheduled, new(client.BackupInfo))
		name, ok := backupstore.ParseName(last.Name)
		if ok && (known.Time.IsZero() || name.Owner == known.Owner) && name.Time.After(newest.Time) {
			newest, holder = name, last.Node
		}
	}
	return newest, holder, err
}
