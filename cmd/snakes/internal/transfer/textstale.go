package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/cmd/snakes/internal/plan"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// This file deletes the keys under --prefix that a text file or a directory lacks.

// CheckStalePrefix returns an error if --delete-stale could delete the keys of other applications under the
// prefix of an import from a text file or a directory.
func (o Options) CheckStalePrefix() error {
	name := o.namePrefix()
	_, err := client.EncodePrefix(name)
	switch {
	case o.Prefix == "":
		return errors.New("--delete-stale needs a --prefix, such as app/, for a text file or a directory")
	case strings.Trim(name, "/:") == "":
		return fmt.Errorf("--delete-stale needs a name in --prefix, but got %q; check for an unset shell variable",
			o.Prefix)
	case !strings.HasSuffix(name, "/") && !strings.HasSuffix(name, ":"):
		return fmt.Errorf("--delete-stale needs a --prefix that ends with / or :, because %q also matches %q",
			name, name+"2/key")
	case dbnumber.Of(name) != token.NoDatabase && strings.Trim(nameInDatabase(name), "/:") == "":
		return fmt.Errorf("--delete-stale needs a name after the database in --prefix %q, such as %d/app/; "+
			"check for an unset shell variable", o.Prefix, dbnumber.Of(name))
	}
	return err
}

// checkStaleSource returns an error for a source that would make all keys under the prefix stale. It ignores
// --match, which may select keys that the source no longer has.
func (i *importer) checkStaleSource() error {
	prefix := strings.TrimLeft(i.options.Prefix, "/")
	hasKeys := false
	for e, err := range i.file.Entries() {
		if err != nil {
			return err
		}
		if e.Folder || hasExpired(e) {
			continue
		}
		if !strings.HasPrefix(strings.TrimLeft(e.Key, "/"), prefix) {
			return nil
		}
		hasKeys = true
	}
	if !hasKeys {
		return fmt.Errorf("nothing was changed, because %s has no keys, so --delete-stale would delete all keys "+
			"under %q; if that is intended, run 'snakes delete --prefix'", i.fileName, prefix)
	}
	return fmt.Errorf("nothing was changed, because all names in %s already start with %q, so the import would "+
		"store them under %q and delete the originals; remove the prefix from the names, "+
		"as 'snakes export PREFIX --format tree' does", i.fileName, prefix, prefix+prefix)
}

// isIncomplete reports whether --skip-invalid has accepted the loss of keys. The cluster may have their only copy.
func (i *importer) isIncomplete() bool { return i.result.Failed > 0 || i.file.MayLackKeys() }

func (i *importer) deletions() []plan.Step {
	return slices.DeleteFunc(slices.Clone(i.stale), func(s plan.Step) bool { return s.Action != plan.Delete })
}

// confirmStale asks before the first write, so that the import can finish unattended.
func (i *importer) confirmStale(ctx context.Context) error {
	count := len(i.deletions())
	if count == 0 || i.options.DryRun {
		return nil
	}
	return i.console.Confirm(ctx, fmt.Sprintf("After the import, this deletes %s under %s that %s lacks.",
		text.Pluralize(count, "key"), cli.Printable(i.options.namePrefix()), i.fileName))
}

// finishStale deletes or reports the keys that only the cluster has. All writes must have succeeded.
func (i *importer) finishStale(ctx context.Context) error {
	deletions := i.deletions()
	switch {
	case i.result.Stale == 0:
		return nil
	case !i.options.DeleteStale:
		if i.options.CheckStalePrefix() == nil {
			i.Note("to delete the keys that are only in the cluster, pass --delete-stale")
		}
		return nil
	case i.isIncomplete():
		i.Note("nothing is deleted, because the import is incomplete")
		return nil
	case len(deletions) < len(i.stale):
		i.notef("kept %s, because locks, collections and keys with a TTL are never deleted",
			text.Pluralize(len(i.stale)-len(deletions), "key"))
	}
	if i.options.DryRun {
		i.result.Deleted = uint64(len(deletions))
		i.printf("would delete %s", text.Pluralize(i.result.Deleted, "stale key"))
		return nil
	}
	if err := i.deleteStale(ctx, deletions); err != nil {
		return fmt.Errorf("all keys were imported, but only %d of %s were deleted; repeat the import: %w",
			i.result.Deleted, text.Pluralize(len(deletions), "stale key"), err)
	}
	i.printf("deleted %s", text.Pluralize(i.result.Deleted, "stale key"))
	return nil
}

func (i *importer) deleteStale(ctx context.Context, deletions []plan.Step) error {
	w := plan.Writer{Cluster: i.cluster.forPlan(), OnResult: func(key string, r client.Result) {
		if r.Err == nil {
			i.result.Deleted++
		} else {
			i.notef("%s is not deleted, because it has changed during the import", key)
		}
	}}
	for _, step := range deletions {
		if err := w.Write(ctx, step.Operation(client.Value{})); err != nil {
			return err
		}
	}
	return w.Flush(ctx)
}
