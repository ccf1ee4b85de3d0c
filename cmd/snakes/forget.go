package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/client"
)

func (r *remoteCommands) newForgetCommand() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "forget NAME-OR-ID [--force]", Short: "Permanently remove a dead member from the cluster",
		Long: `Permanently removes a member that will not return. The member must be failed or stopped; a killed
node is marked as failed after a few seconds. A majority of the members must be alive and caught up,
and must agree to the removal. To remove a running node, use 'snakes leave' instead. The command
asks for confirmation, unless --yes is given.

--force removes the member without a majority. Use it only if the other members are permanently
lost, never if they are merely unreachable. If they are still running, the cluster may split into
two that continue independently.`,
		Example: "  snakes forget laptop-9002",
		RunE:    func(cmd *cobra.Command, args []string) error { return r.forgetMember(cmd.Context(), args[0], force) },
	}
	cmd.Flags().BoolVar(&force, "force", false,
		"remove the member without a majority; only if the other members are permanently lost")
	return cmd
}

// forgetMember prompts for confirmation and removes the member with the given name or ID.
func (r *remoteCommands) forgetMember(ctx context.Context, nameOrID string, force bool) error {
	return r.withClient(ctx, func(c *client.Client) error {
		members, err := r.fetchMembers(ctx, c)
		if err != nil {
			return err
		}
		member, err := findMemberByNameOrID(members, nameOrID)
		if err != nil {
			return err
		}
		if member.State == "alive" || member.State == "draining" {
			return fmt.Errorf("%s is %s, and only failed or stopped members can be forgotten; "+
				"to remove a running node: snakes leave --server %s",
				member.Name, member.State, client.ServerURL(member.Address, members.TLS))
		}
		if err := r.confirm(ctx, describeForget(members, member, force)); err != nil {
			return err
		}
		limited, cancel := r.withTimeout(ctx)
		defer cancel()
		// Use the ID, because another member may have taken the name in the meantime.
		if err := c.Forget(limited, member.ID, force); err != nil {
			return err
		}
		fmt.Fprintf(r.stderr, "%s was forgotten\n", member.Name)
		return nil
	})
}

// describeForget describes the removal for the confirmation prompt.
func describeForget(members client.Members, member client.Member, force bool) string {
	text := fmt.Sprintf("This permanently removes %s at %s (%s) from cluster %s.\nThe cluster has %s",
		member.Name, member.Address,
		member.State, members.Cluster, pluralize(members.Known, "member"))
	switch {
	case member.Learner:
	case members.Known == 1:
		text += ", and " + members.Self + " takes its place"
	default:
		text += fmt.Sprintf(" and will have %d", members.Known-1)
	}
	text += "."
	if force {
		text += "\n--force does not require a majority. If other members are still running, " +
			"the cluster may split in two."
	}
	return text
}

// findMemberByNameOrID returns the matching member. It fails if the name is unknown or ambiguous.
func findMemberByNameOrID(members client.Members, nameOrID string) (client.Member, error) {
	if m := findMember(members, nameOrID); m.ID != "" {
		return m, nil
	}
	var found client.Member
	var ids []string
	for _, m := range members.Members {
		if m.Name == nameOrID {
			found = m
			ids = append(ids, m.ID)
		}
	}
	switch len(ids) {
	case 0:
		return client.Member{}, fmt.Errorf("forget %q: no member has this name or id; 'snakes members' lists them",
			nameOrID)
	case 1:
		return found, nil
	}
	return client.Member{}, fmt.Errorf("forget %q: several members have this name: %s; specify one by its id",
		nameOrID, strings.Join(ids, ", "))
}
