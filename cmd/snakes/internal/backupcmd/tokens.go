package backupcmd

import (
	"context"
	"fmt"
	"io"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// confirmTokens asks for confirmation of a restore with --tokens. If the backup can be read twice, the prompt lists
// the tokens.
func (r *Runner) confirmTokens(
	ctx context.Context, c *client.Client, file *backupFile, name string, keys client.KeySelection,
) error {
	warning := "restore --tokens adds the tokens in " + name + ", even if they have been revoked since."
	if file.seeker == nil {
		return r.Confirm(ctx, warning+" To list them, pass --dry-run.")
	}
	options := client.RestoreOptions{Keys: keys, OnlyTokens: true, DryRun: true}
	predicted, err := r.restoreBackup(ctx, c, file, options)
	if err != nil {
		return err
	}
	if _, err := file.seeker.Seek(0, io.SeekStart); err != nil || len(predicted.Tokens) == 0 {
		return err
	}
	fmt.Fprint(r.Stderr, r.FormatTokens(predicted.Tokens))
	return r.Confirm(ctx, warning)
}

// describeRestoredTokens returns the result of a restore with --tokens.
func (r *Runner) describeRestoredTokens(restored client.Restored) string {
	verb := "added"
	if restored.DryRun {
		verb = "would add"
	}
	if len(restored.Tokens) == 0 {
		return verb + " no tokens: the selected part of the backup has none that the cluster lacks\n"
	}
	count := text.Pluralize(len(restored.Tokens), "token")
	return fmt.Sprintf("%s %s:\n%s", verb, count, r.FormatTokens(restored.Tokens))
}
