package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http/httptrace"
	"net/textproto"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// Restore restores the keys that source selects, and prints the outcome. It ignores options.Keys.
func (r *Runner) Restore(ctx context.Context, source Source, options client.RestoreOptions) error {
	chooseCluster := func(entries []backupstore.Entry) (backupstore.Owner, error) {
		return r.confirmLostCluster(ctx, entries, options.DryRun)
	}
	in, err := r.openBackup(ctx, source, chooseCluster)
	if errors.As(err, new(noBackupError)) && source.Before == "" && !backupstore.IsURL(source.Location) {
		return fmt.Errorf("%w%s", err, r.describeBackupHolder(ctx))
	}
	if err != nil {
		return err
	}
	defer in.Close()
	options.Keys = client.KeySelection(source.Scope)
	name := "the backup"
	if in.seeker != nil {
		s, err := r.verifyBackup(ctx, in, source.Scope)
		if err != nil {
			return err
		}
		if err := in.checkHasKeys(s.selectedKeys, options); err != nil {
			return err
		}
		name = fmt.Sprintf("the backup of cluster %s taken at %s",
			cli.Printable(s.Cluster), s.Time.UTC().Format(time.RFC3339))
	}
	return r.WithClient(ctx, func(c *client.Client) error {
		if in.isChosen && source.Before == "" && !backupstore.IsURL(source.Location) {
			if err := r.checkIsNewest(ctx, c, in); err != nil {
				return err
			}
		}
		if options.Tokens && !options.DryRun && !r.Yes {
			if err := r.confirmTokens(ctx, c, in, name, options.Keys); err != nil {
				return err
			}
		}
		// In a script, --replace is its own confirmation.
		isDestructive := options.AsNew || options.Replace && cli.IsTerminal(r.Stdin)
		if isDestructive && !options.OnlyTokens && !options.DryRun && !r.Yes {
			if err := r.confirmRestore(ctx, c, in, name, options); err != nil {
				return err
			}
		}
		restored, err := r.restoreBackup(ctx, c, in, options)
		if err != nil {
			return err
		}
		return r.reportRestore(in, restored, options)
	})
}

// confirmRestore asks for confirmation of a restore with --as-new or --replace. If the backup can be
// read twice, the prompt includes the result of a dry run.
func (r *Runner) confirmRestore(
	ctx context.Context, c *client.Client, file *backupFile, name string, options client.RestoreOptions,
) error {
	warning := "restore --as-new overwrites current values with the values in " + name + "."
	if !options.AsNew {
		warning = "restore --replace deletes the current keys of the databases in " + name + "."
	}
	switch scope := backup.Scope(options.Keys); {
	case options.Into != 0 || options.IntoZero:
		warning += fmt.Sprintf("\nThis affects only database %d.", options.Into)
	case scope.IsAll():
		warning += "\nThis affects every application in the backup. To select one, pass --db or --prefix."
	default:
		warning += "\nThis affects only " + scope.String() + "."
	}
	if file.seeker != nil {
		options.DryRun = true
		predicted, err := r.restoreBackup(ctx, c, file, options)
		if err != nil {
			return err
		}
		if _, err := file.seeker.Seek(0, io.SeekStart); err != nil {
			return err
		}
		warning += "\n" + formatRestoredGroups(predicted) + "It " + describeRestored(predicted) +
			describeReplaced(predicted) + "."
	}
	return r.Confirm(ctx, warning)
}

// checkHasKeys returns an error if none of the selected records is a value, unless the user has named
// a file to merge. Such a merge still applies deletions.
func (f *backupFile) checkHasKeys(keys uint64, options client.RestoreOptions) error {
	if keys > 0 || options.OnlyTokens || !options.AsNew && !f.isChosen {
		return nil
	}
	selection := ""
	if scope := backup.Scope(options.Keys); !scope.IsAll() {
		selection = " of " + scope.String()
	}
	return fmt.Errorf("nothing to restore: %s has no keys%s; %s", f.name, selection, chooseAdvice)
}

// reportRestore prints the result of a restore, with a warning if it suggests the wrong backup.
func (r *Runner) reportRestore(in *backupFile, restored client.Restored, options client.RestoreOptions) error {
	if err := in.checkHasKeys(restored.Keys, options); err != nil && len(restored.Replaced) == 0 {
		return err
	}
	if options.Tokens {
		defer fmt.Fprintln(r.Stderr, "a backup lacks the tokens that were created after it; "+
			"check 'snakes token list --stored', and create the missing ones again")
	}
	if options.OnlyTokens {
		return r.PrintResult(restored.Body, r.describeRestoredTokens(restored))
	}
	err := r.printRestored(restored)
	if options.Tokens && !r.JSON {
		err = cmp.Or(err, r.Print([]byte(r.describeRestoredTokens(restored))))
	}
	if restored.TokensOmitted {
		fmt.Fprintln(r.Stderr, "the stored tokens of the backup were not added; to add them, pass --tokens=only")
	}
	if in.hasUnusedIdentity() {
		fmt.Fprintln(r.Stderr, "warning: the backup is not encrypted, so --identity was not used")
	}
	switch {
	case restored.Keys == 0:
		fmt.Fprintln(r.Stderr, "warning: the backup has no keys to restore")
	case restored.Written == 0 && len(restored.Tokens) == 0 && in.isChosen:
		fmt.Fprintln(r.Stderr, "warning: this backup changes nothing; to go further back,", chooseAdvice)
	}
	return err
}

// printRestored prints the result of a restore, and for a dry run also the result for each group.
func (r *Runner) printRestored(restored client.Restored) error {
	err := r.PrintResult(restored.Body, describeRestored(restored)+describeReplaced(restored)+"\n")
	if restored.DryRun && !r.JSON {
		fmt.Fprint(r.Stderr, formatRestoredGroups(restored))
	}
	for _, number := range restored.Omitted {
		fmt.Fprintf(r.Stderr, "warning: the backup lacks database %d, whose restore had not finished\n", number)
	}
	r.warnOfSuspect(restored.Suspect)
	if len(restored.Locks) > 0 {
		fmt.Fprintln(r.Stderr, cli.DescribeSkippedLocks(restored.Locks))
	}
	if restored.HTTPOnly > 0 {
		fmt.Fprintf(r.Stderr, "warning: only HTTP clients see %s without a database number; if Redis clients need "+
			"them, run 'snakes db create 0 --copy', or restore with --db 0 --into 0 if database 0 exists\n",
			text.Pluralize(restored.HTTPOnly, "key"))
	}
	if restored.Shortened > 0 {
		fmt.Fprintf(r.Stderr, "warning: the backup has only the shortened names of %s, which applications cannot find "+
			"under another database number; SCAN with MATCH '*~sha256:*' lists them\n",
			text.Pluralize(restored.Shortened, "long key"))
	}
	if restored.Unreadable > 0 {
		fmt.Fprintf(r.Stderr, "warning: the backup is incomplete: it lacks %s that no node could read; "+
			"snakes verify names them\n", text.Pluralize(restored.Unreadable, "record"))
	}
	if restored.Incomplete {
		fmt.Fprintln(r.Stderr, "the backup is possibly incomplete, because it was taken from a single node with -r 1")
	}
	return err
}

// restoreBackup uploads a backup to the cluster. It fails if neither the upload nor the node makes progress for
// IdleTimeout.
func (r *Runner) restoreBackup(
	ctx context.Context, c *client.Client, file *backupFile, options client.RestoreOptions,
) (client.Restored, error) {
	timer := cli.NewIdleTimer(ctx, r.IdleTimeout)
	defer timer.Stop()
	reader := &transferReader{
		Reader:   file,
		timer:    timer,
		progress: cli.NewProgress(r.Stderr, "restore"),
		size:     file.size,
		upload:   true,
	}
	var body io.Reader = reader
	// A seekable body lets the client fail over to the next server.
	if file.seeker != nil {
		body = struct {
			io.Reader
			io.Seeker
		}{reader, file.seeker}
	}
	trace := &httptrace.ClientTrace{Got1xxResponse: func(int, textproto.MIMEHeader) error {
		timer.Extend()
		return nil
	}}
	restored, err := c.Restore(httptrace.WithClientTrace(timer.Context, trace), body, options)
	reader.progress.Clear()
	if readErr := file.readErr.Load(); err != nil && readErr != nil { // not a fault of the node
		return client.Restored{}, fmt.Errorf("restore: cannot read %s: %w\nThe restore is incomplete; repeat it",
			file.name, *readErr)
	}
	if err != nil {
		return client.Restored{}, timer.Explain(err)
	}
	return restored, nil
}

func describeRestored(r client.Restored) string {
	verb := "restored"
	if r.DryRun {
		verb = "would restore"
	}
	records := text.Pluralize(r.Written+r.Present+r.Newer+r.Forgotten+r.Skipped, "record")
	if r.AsNew {
		others := r.Skipped - uint64(len(r.Locks))
		skipped := []string{text.Pluralize(min(others, r.Deletions), "deletion")}
		if others > r.Deletions {
			skipped = append(skipped, text.Pluralize(others-r.Deletions, "expired or internal record"))
		}
		if len(r.Locks) > 0 {
			skipped = append(skipped, text.Pluralize(len(r.Locks), "lock"))
		}
		return fmt.Sprintf("%s %d of %s as new: %d unchanged, %s skipped",
			verb, r.Written, records, r.Present, text.Enumerate(skipped, "and"))
	}
	summary := fmt.Sprintf("%s %d of %s: %d already present, %d superseded by newer writes",
		verb, r.Written, records, r.Present, r.Newer)
	if r.Forgotten > 0 {
		summary += fmt.Sprintf(", %d deleted since the backup", r.Forgotten)
	}
	if r.Skipped > 0 {
		summary += ", " + text.Pluralize(r.Skipped, "deletion") + " skipped"
	}
	if r.Newer > 0 {
		summary += "; use --as-new to overwrite the newer writes"
	}
	return summary
}

// describeReplaced returns the end of the sentence from describeRestored.
func describeReplaced(r client.Restored) string {
	if len(r.Replaced) == 0 {
		return ""
	}
	verb := "replaced "
	if r.DryRun {
		verb = "would replace "
	}
	clause := "; " + verb + nameDatabases(r.Replaced)
	if r.Deleted > 0 {
		clause += ", deleting " + text.Pluralize(r.Deleted, "current key")
	}
	return clause
}
