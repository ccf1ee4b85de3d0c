package backupcmd

import (
	"context"
	"fmt"

	"github.com/protocol7/snakes/node/backupstore"
)

// confirmLostCluster returns the cluster that the target of a restore replaces, or "" if the backups do not show one.
// After a total loss, the new cluster adds empty backups to those of the old one.
func (r *Runner) confirmLostCluster(
	ctx context.Context, entries []backupstore.Entry, isDryRun bool,
) (backupstore.Owner, error) {
	target, err := r.RequestMembers(ctx)
	lost := findLostCluster(entries, backupstore.Owner(target.Backups.Owner))
	if err != nil || lost == "" {
		return "", err
	}
	what := fmt.Sprintf("The backups of this cluster are empty, so restore uses those of the cluster %s.", lost)
	if isDryRun || r.Yes {
		fmt.Fprintln(r.Stderr, what)
		return lost, nil
	}
	return lost, r.Confirm(ctx, what)
}

// findLostCluster returns the only cluster besides target, or "" if there are several or a backup of target has keys.
func findLostCluster(entries []backupstore.Entry, target backupstore.Owner) (lost backupstore.Owner) {
	for _, e := range entries {
		switch {
		case e.Owner == target && (e.Keys > 0 || e.IsUncounted):
			return ""
		case e.Owner == target, e.State == backupstore.Truncated:
		case lost != "" && lost != e.Owner:
			return ""
		default:
			lost = e.Owner
		}
	}
	return lost
}
