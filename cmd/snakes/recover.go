package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

func (r *remoteCommands) newRecoverCommand() *cobra.Command {
	var acceptLoss bool
	cmd := &cobra.Command{
		Use:   "recover --accept-loss",
		Short: "Accept data loss so that a node can serve again",
		Long: `Lets the node at --server continue with only the data of the live members. Use it when a node cannot
finish syncing because the members that it needs are permanently lost. If those members can return,
start them instead.

Data that only the lost members had is gone: acknowledged writes may be undone, and deleted keys and
revoked tokens may reappear.

On a node that is already synced, the command only clears the 'snakes status' warning that writes
may be missing because part of the journal is unreadable.`,
		Example: "  snakes recover --accept-loss --server http://127.0.0.1:9001",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := r.requireSingleServer(cmd); err != nil {
				return err
			}
			if !acceptLoss {
				return cli.NewUsageError(
					"recover requires --accept-loss, because data that only dead members have will be lost",
					"Run 'snakes recover --help' to learn when to use it.",
				)
			}
			return r.withClient(cmd.Context(), func(c *client.Client) error {
				members, err := r.fetchMembers(cmd.Context(), c)
				if err != nil {
					return err
				}
				effect := fmt.Sprintf("%s at %s will continue without the data that only dead members have. "+
					"That data will be lost.\nThis can undo the recent revocation of a token.",
					members.Self, c.Servers()[0])
				if err := r.console().Confirm(cmd.Context(), effect); err != nil {
					return err
				}
				begun, err := r.startOnConfirmed(cmd.Context(), c, members, (*client.Client).Repair,
					"check 'snakes status', and use each node's own address")
				if err != nil {
					return err
				}
				return r.printOperation(begun)
			})
		},
	}
	cmd.Flags().BoolVar(&acceptLoss, "accept-loss", false, "continue without the data that only dead members have")
	return cmd
}
