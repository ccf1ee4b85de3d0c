package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// addTokensFlag adds --tokens to the restore command.
func addTokensFlag(cmd *cobra.Command) *choice {
	mode := &choice{"false", []string{"true", "only", "false"}}
	cmd.Flags().Var(mode, "tokens", "also add the stored tokens of the backup, or with --tokens=only nothing else")
	cmd.Flag("tokens").NoOptDefVal = "true"
	return mode
}

// confirmTokens asks for confirmation of a restore with --tokens. If the backup can be read twice, the prompt lists
// the tokens.
func (r *remoteCommands) confirmTokens(
	cmd *cobra.Command, c *client.Client, file *backupFile, name string, keys client.KeySelection,
) error {
	warning := "restore --tokens adds the tokens in " + name + ", even if they have been revoked since."
	if file.seeker == nil {
		return r.console().Confirm(cmd.Context(), warning+" To list them, pass --dry-run.")
	}
	options := client.RestoreOptions{Keys: keys, OnlyTokens: true, DryRun: true}
	predicted, err := r.restoreBackup(cmd.Context(), c, file, options, r.idleTimeout(cmd))
	if err != nil {
		return err
	}
	if _, err := file.seeker.Seek(0, io.SeekStart); err != nil || len(predicted.Tokens) == 0 {
		return err
	}
	fmt.Fprint(r.stderr, formatStoredTokens(predicted.Tokens))
	return r.console().Confirm(cmd.Context(), warning)
}

// describeRestoredTokens returns the result of a restore with --tokens.
func describeRestoredTokens(restored client.Restored) string {
	verb := "added"
	if restored.DryRun {
		verb = "would add"
	}
	if len(restored.Tokens) == 0 {
		return verb + " no tokens: the selected part of the backup has none that the cluster lacks\n"
	}
	count := text.Pluralize(len(restored.Tokens), "token")
	return fmt.Sprintf("%s %s:\n%s", verb, count, formatStoredTokens(restored.Tokens))
}
