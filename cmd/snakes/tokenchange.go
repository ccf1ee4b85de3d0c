package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// rotate creates a copy of a stored token with a new secret.
func (t *tokenCommand) rotate(cmd *cobra.Command, name string) error {
	return t.withStoredTokens(cmd, func(ctx context.Context, c *client.Client, stored []client.StoredToken) error {
		old := slices.DeleteFunc(stored, func(s client.StoredToken) bool {
			return name != "" && s.Name != name || t.id != "" && !strings.EqualFold(s.ID, t.id)
		})
		if len(old) == 0 {
			return fmt.Errorf("%w: no stored token matches; to see them, run: snakes token list --stored\n"+
				"To rotate a token of the token file, copy its line and replace the token with the output of "+
				"'snakes secret'", client.ErrNotFound)
		}
		differs := func(s client.StoredToken) bool {
			return s.Role != old[0].Role || !maps.Equal(s.Attributes, old[0].Attributes)
		}
		if slices.ContainsFunc(old, differs) {
			return fmt.Errorf("the tokens named %s differ; select one with --id:\n%s",
				name, strings.TrimSpace(formatStoredTokens(old)))
		}
		grant, err := grantOf(old[0])
		if err != nil {
			return fmt.Errorf("this release cannot copy the token: %w", err)
		}
		if err := t.createStored(ctx, c, grant, old[0].Attributes); err != nil {
			return err
		}
		fmt.Fprintf(t.stderr, "switch the application to the new token; "+
			"once 'snakes token usage %s' shows that the old one is idle, run:\n", grant.Name)
		for _, s := range old {
			fmt.Fprintf(t.stderr, "  $ snakes token revoke %s --id %s%s\n",
				grant.Name, text.Quote(cli.Printable(s.ID)), formatGivenFlags(cmd, "id"))
		}
		return nil
	})
}

// update changes a size limit, and asks for a confirmation if the node requires one.
func (t *tokenCommand) update(cmd *cobra.Command, name string) error {
	change := client.TokenUpdate{MaxSize: cmd.Flag("max-size").Value.String(), Force: t.yes}
	var updated client.UpdatedTokens
	send := func(ctx context.Context, c *client.Client, _ []client.StoredToken) (err error) {
		updated, err = c.UpdateToken(ctx, name, t.id, change)
		return err
	}
	err := t.withStoredTokens(cmd, send)
	if risk, ok := errors.AsType[*client.Error](err); ok && risk.Code == "needs-force" {
		if err := t.console().Confirm(cmd.Context(), cli.Printable(risk.Detail)); err != nil {
			return err
		}
		change.Force = true
		err = t.withStoredTokens(cmd, send)
	}
	if err != nil {
		return err
	}
	t.warnOfUnconfirmed(updated.Unconfirmed, "the limit applies there as soon as a majority is reachable")
	if len(updated.InFiles) > 0 {
		fmt.Fprintf(t.stderr, "warning: the token file of %s also has a token with that name, which keeps its limit\n",
			cli.Printable(strings.Join(updated.InFiles, ", ")))
	}
	return t.console().PrintResult(updated, formatStoredTokens(updated.Tokens))
}
