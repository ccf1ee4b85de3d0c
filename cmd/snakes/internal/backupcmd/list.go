package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/text"
)

const chooseAdvice = "list the backups with 'snakes backups', and select one with --before TIME"

// List prints the backups in a directory or below an S3 prefix.
func (r *Runner) List(ctx context.Context, location string) error {
	if err := backupstore.Validate(location); err != nil {
		return cli.UsageErrorf(r.Command, "%v", err)
	}
	store, err := backupstore.Open(ctx, location, r.storeOptions())
	if err != nil {
		return err
	}
	defer store.Close()
	entries, err := backupstore.Catalog(ctx, store)
	if err != nil {
		return err
	}
	return r.printBackups(store, entries)
}

// listedBackup is an element of the JSON output of the backups command.
type listedBackup struct {
	Location  string            `json:"location"`
	Time      time.Time         `json:"time"`
	Keys      *uint64           `json:"keys,omitempty"`
	Databases map[int]uint64    `json:"databases,omitempty"`
	Size      int64             `json:"size"`
	Encrypted bool              `json:"encrypted"`
	State     backupstore.State `json:"state"`
}

func (r *Runner) printBackups(store backupstore.Store, entries []backupstore.Entry) error {
	listed := []listedBackup{}
	rows := []string{"TIME\tBYTES\tSTATE\tNAME\tKEYS"}
	for _, e := range slices.Backward(entries) {
		item := listedBackup{
			Location:  store.Location(e.String()),
			Time:      e.Time,
			Databases: e.Manifest.Databases,
			Size:      e.Size,
			Encrypted: e.IsEncrypted,
			State:     describeBackupState(e),
		}
		var counts []string
		if !e.IsUncounted {
			item.Keys = &e.Keys
			counts = append(counts, fmt.Sprint(e.Keys))
		}
		for _, number := range slices.Sorted(maps.Keys(item.Databases)) {
			counts = append(counts, fmt.Sprintf("db%d=%d", number, item.Databases[number]))
		}
		listed = append(listed, item)
		rows = append(rows, fmt.Sprintf("%s\t%d\t%s\t%s\t%s",
			e.Time.Format(time.RFC3339), e.Size, item.State, e.Name, strings.Join(counts, " ")))
	}
	if len(entries) == 0 {
		rows = nil
		fmt.Fprintln(r.Stderr, "no backups in", store.Location(""))
	}
	return r.PrintResult(map[string]any{"backups": listed}, cli.AlignColumns(rows))
}

// describeBackupState returns the state of a file, or the flaw of its content if the file is complete.
func describeBackupState(e backupstore.Entry) backupstore.State {
	switch {
	case e.State != backupstore.Complete || !e.Manifest.IsFlawed():
		return e.State
	case e.Manifest.Unreadable > 0:
		return "incomplete"
	}
	return "suspect"
}

// chooseBackup returns the name of the newest intact backup in store. Unless before is zero, it
// considers only the backups that started earlier.
func (r *Runner) chooseBackup(
	ctx context.Context, store backupstore.Store, before time.Time, identities backupstore.Identities,
	scope backup.Scope, chooseCluster clusterChooser,
) (string, error) {
	entries, err := backupstore.Catalog(ctx, store)
	if err != nil {
		return "", err
	}
	if len(entries) == 0 {
		return "", noBackupError{fmt.Errorf("%s is a directory without backups that snakes has named; specify a file",
			store.Location(""))}
	}
	all := slices.Clone(entries)
	limit := ""
	if !before.IsZero() {
		limit = " from before " + before.UTC().Format(time.RFC3339)
		entries = slices.DeleteFunc(entries, func(e backupstore.Entry) bool { return !e.Time.Before(before) })
	}
	if ambiguity := checkOneCluster(store, entries); ambiguity != nil {
		if chooseCluster == nil {
			return "", ambiguity
		}
		owner, err := chooseCluster(all)
		if owner == "" || err != nil {
			return "", cmp.Or(err, ambiguity)
		}
		entries = slices.DeleteFunc(entries, func(e backupstore.Entry) bool { return e.Owner != owner })
	}
	for i, entry := range entries {
		switch err := checkEntry(ctx, store, entry, identities); {
		case errors.Is(err, backup.ErrDamaged):
			fmt.Fprintf(r.Stderr, "warning: skipping %s: %v\n", store.Location(entry.String()), err)
			continue
		case err != nil:
			return "", fmt.Errorf("%s: %w", store.Location(entry.String()), err)
		}
		fmt.Fprintf(r.Stderr, "using the newest backup%s, %s\n", limit, store.Location(entry.String()))
		fmt.Fprint(r.Stderr, describeLoss(entry, entries[i+1:], scope), describeLastGood(entry, entries[i+1:]))
		return entry.String(), nil
	}
	return "", noBackupError{fmt.Errorf("%s has no intact backup%s; list the backups with 'snakes backups'",
		store.Location(""), limit)}
}

// checkOneCluster rejects backups of several clusters, because after a disaster the newest one belongs
// to the empty new cluster.
func checkOneCluster(store backupstore.Store, entries []backupstore.Entry) error {
	newest := make(map[backupstore.Owner]string)
	for _, entry := range slices.Backward(entries) {
		if entry.State != backupstore.Truncated {
			newest[entry.Owner] = store.Location(entry.String())
		}
	}
	if len(newest) < 2 {
		return nil
	}
	return fmt.Errorf("%s has backups of several clusters; specify a file. The newest of each cluster are:\n  %s",
		store.Location(""), strings.Join(slices.Sorted(maps.Values(newest)), "\n  "))
}

// checkEntry returns an error that matches backup.ErrDamaged if a backup is truncated. Without a
// manifest, it has to read the backup.
func checkEntry(
	ctx context.Context, store backupstore.Store, entry backupstore.Entry, identities backupstore.Identities,
) error {
	switch entry.State {
	case backupstore.Complete:
		return nil
	case backupstore.Truncated:
		return fmt.Errorf("%w: it has %d bytes instead of %d", backup.ErrDamaged, entry.Size, entry.Manifest.Size)
	case backupstore.Archived:
		return errors.New("this backup is archived; retrieve it with the tools of the storage service, " +
			"and then specify its URL")
	}
	stored, _, err := store.Open(ctx, entry.String())
	if err != nil {
		return err
	}
	defer stored.Close()
	_, err = cli.Interruptible(ctx, func() (trailer backup.Trailer, err error) {
		plaintext, _, err := identities.Decrypt(stored)
		if err == nil {
			_, trailer, err = backup.Verify(plaintext)
		}
		if errors.Is(err, backup.ErrIncomplete) { // the command reports that
			err = nil
		}
		return trailer, err
	})
	return err
}

// describeLastGood returns a warning that names the newest good backup if chosen is flawed.
func describeLastGood(chosen backupstore.Entry, older []backupstore.Entry) string {
	for _, entry := range older {
		if chosen.Manifest.IsFlawed() && describeBackupState(entry) == backupstore.Complete {
			return fmt.Sprintf("warning: this backup is %s; --before %s selects the last one that is not\n",
				describeBackupState(chosen), entry.Time.Add(time.Second).Format(time.RFC3339))
		}
	}
	return ""
}

// describeLoss returns a warning if an older backup has more than twice the keys of chosen in a
// group that scope selects, which suggests that chosen is from after an accident.
func describeLoss(chosen backupstore.Entry, older []backupstore.Entry, scope backup.Scope) string {
	now := chosen.Manifest.Groups()
	for _, entry := range older {
		if entry.State != backupstore.Complete || chosen.State != backupstore.Complete {
			continue
		}
		selected := entry.Manifest.GroupOf(scope.Resolve(entry.Manifest.Databases[0] > 0).Prefix)
		before := entry.Manifest.Groups()
		for _, group := range slices.Sorted(maps.Keys(before)) {
			has := now[group]
			if entry.Manifest.PlainKeys == nil && has == 0 { // its count may be that of plain keys
				has = now[backupstore.PlainGroup]
			}
			if before[group] <= 2*has || !scope.IsAll() && group != selected {
				continue
			}
			found := fmt.Sprintf("database %d has %s in this backup", group, text.Pluralize(has, "key"))
			if group == backupstore.PlainGroup {
				found = "this backup has " + text.Pluralize(has, "plain key")
			}
			return fmt.Sprintf("warning: %s, but %d in the one that --before %s selects\n",
				found, before[group], entry.Time.Add(time.Second).Format(time.RFC3339))
		}
	}
	return ""
}
