package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

const (
	// leavePollInterval is how often the members are polled while a node is leaving.
	leavePollInterval = 200 * time.Millisecond
	// leaveSilenceLimit is how long a leaving node may be unresponsive before it is assumed to have
	// exited.
	leaveSilenceLimit = 10 * time.Second
	// leaveStartLimit is how long a node may report a state other than leaving. After that, it is
	// assumed to have restarted, which cancels the leave.
	leaveStartLimit = 5 * time.Second
)

// errOthersWithoutTLS is returned if the cluster is behind a gateway that terminates TLS.
var errOthersWithoutTLS = errors.New("the other members were not queried: they do not use TLS, " +
	"so the token would be sent unencrypted")

func (r *remoteCommands) newLeaveCommand() *cobra.Command {
	return &cobra.Command{
		Use: "leave", Short: "Permanently remove a running node from the cluster",
		Long: `Permanently removes the node at --server from its cluster and waits until it has left. The node
waits until the other members have all its data, leaves the cluster and exits. It rejects writes for
the last step, and stays if that takes 10s. The command asks for confirmation, unless --yes is given.

Ctrl-C only stops this command; the node continues to leave. To abort the leave, send SIGTERM to the
node, which then remains a member. If you restart a node after it has left, it joins the cluster as
a new member.

Members that leave at the same time take turns. A replica leaves without waiting for its data.`,
		Example: "  snakes leave --server http://127.0.0.1:9002",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := r.requireSingleServer(cmd); err != nil {
				return err
			}
			return r.leaveCluster(cmd.Context())
		},
	}
}

// leaveCluster makes the node at --server leave, and returns nil once it has left.
func (r *remoteCommands) leaveCluster(ctx context.Context) error {
	return r.withClient(ctx, func(node *client.Client) error {
		if err := r.rejectLocalToken(); err != nil {
			return err
		}
		members, err := r.fetchMembers(ctx, node)
		if err != nil {
			return err
		}
		if isJoining(members) {
			return fmt.Errorf("%w: %s has not joined a cluster yet, so there is nothing to leave",
				client.ErrNotReady, members.Self)
		}
		remaining := members.Known - 1
		if isReplica(members) {
			remaining = members.Known
		}
		effect := fmt.Sprintf("This permanently removes %s at %s from cluster %s.\n"+
			"The cluster has %s and will have %d.",
			members.Self, node.Servers()[0], members.Cluster, text.Pluralize(members.Known, "member"), remaining)
		if err := r.console().Confirm(ctx, effect); err != nil {
			return err
		}
		leaving, err := r.startOnConfirmed(ctx, node, members, (*client.Client).Leave,
			"if it has left, restart it so that it rejoins")
		if err != nil {
			return err
		}
		if err := r.console().PrintResult(leaving.Body, ""); err != nil {
			return err
		}
		fmt.Fprintf(r.stderr, "%s is leaving. %s\n", leaving.Name, leaving.Detail)
		d := departure{
			remoteCommands: r, leaving: leaving, node: node, others: node.Others(members),
			silenceLimit: leaveSilenceLimit, startLimit: leaveStartLimit,
		}
		return d.await(ctx)
	})
}

// isJoining reports whether the responding node has not joined a cluster yet.
func isJoining(members client.Members) bool {
	return findMember(members, members.SelfID).State == "joining"
}

// isReplica reports whether the responding node is a replica.
func isReplica(members client.Members) bool { return findMember(members, members.SelfID).IsReplica() }

// departure tracks a node that has accepted a leave request.
type departure struct {
	*remoteCommands
	leaving client.Accepted
	// node connects to the leaving node's address, where another process may respond later.
	node         *client.Client
	others       *client.Client // connects to the other members; nil if that is not safe
	silenceLimit time.Duration  // leaveSilenceLimit, except in tests
	startLimit   time.Duration  // leaveStartLimit, except in tests
}

// await returns nil once another member no longer lists the node. It returns an error if the node
// abandons the leave, or if it exits and no other member confirms that it has left.
func (d *departure) await(ctx context.Context) error {
	lastAnswer := time.Now()  // when the node last responded
	lastLeaving := time.Now() // when the node last reported that it was leaving
	for range every(ctx, leavePollInterval) {
		own, other, err := d.askMembers(ctx)
		switch now := time.Now(); {
		case ctx.Err() != nil:
		case err == nil && findMember(other, d.leaving.ID).ID == "":
			fmt.Fprintf(d.stderr, "%s has left; the cluster has %s\n",
				d.leaving.Name, text.Pluralize(other.Known, "member"))
			return nil
		case own == nil:
			if now.Sub(lastAnswer) > d.silenceLimit {
				return d.explainExit(other, err)
			}
		case own.Stays != "":
			return fmt.Errorf("%s did not leave and accepts writes again: %s", d.leaving.Name, own.Stays)
		case isLeaving(own):
			lastAnswer = now
			lastLeaving = now
		case now.Sub(lastLeaving) > d.startLimit:
			return fmt.Errorf("%s did not leave: it was restarted and is still a member; "+
				"run this command again to retry", d.leaving.Name)
		default:
			lastAnswer = now
		}
	}
	fmt.Fprintf(d.stderr, "%s is still leaving; to abort, stop the node\n", d.leaving.Name)
	return cli.ErrInterrupted
}

// askMembers returns the member lists of the leaving node and of another member. own is nil if the
// node did not respond. err applies only to other.
func (d *departure) askMembers(ctx context.Context) (own *client.Members, other client.Members, err error) {
	answer, err := d.fetchMembers(ctx, d.node)
	if err == nil && answer.SelfID == d.leaving.ID {
		own = &answer
	} else if err == nil && !isJoining(answer) {
		return d.askThroughGateway(ctx, answer), answer, nil
	}
	other, err = d.fetchMembers(ctx, d.others)
	return own, other, err
}

// askThroughGateway returns the member list of the leaving node, or nil if it does not respond. A
// gateway has routed the node's address to the member that returned other, which relays the request.
func (d *departure) askThroughGateway(ctx context.Context, other client.Members) *client.Members {
	ctx, cancel := d.withTimeout(ctx)
	defer cancel()
	var own client.Members
	body, err := d.node.Raw(ctx, "/-/members?address="+url.QueryEscape(findMember(other, d.leaving.ID).Address))
	if err != nil || json.Unmarshal(body, &own) != nil || own.SelfID != d.leaving.ID {
		return nil
	}
	return &own
}

// isLeaving reports whether the responding node is leaving. A node that has left, and is still
// trying to notify the members, no longer lists itself.
func isLeaving(members *client.Members) bool {
	state := findMember(*members, members.SelfID).State
	return state == "draining" || state == ""
}

// explainExit returns the error for a node that exited before any member confirmed that it had
// left. other and err are the results of askMembers.
func (d *departure) explainExit(other client.Members, err error) error {
	if err != nil {
		fmt.Fprintf(d.stderr, "%s has exited, but no other member responds to confirm that it has left\n",
			d.leaving.Name)
		return err
	}
	return fmt.Errorf("%s has exited but is still a member; start it, or forget it: snakes forget %s --server %s",
		d.leaving.Name, text.Quote(d.leaving.ID),
		text.Quote(client.ServerURL(findMember(other, other.SelfID).Address, other.TLS)))
}

// fetchMembers returns the members as a server of c sees them. c may be nil, see departure.others.
func (r *remoteCommands) fetchMembers(ctx context.Context, c *client.Client) (client.Members, error) {
	if c == nil {
		return client.Members{}, errOthersWithoutTLS
	}
	limited, cancel := r.withTimeout(ctx)
	defer cancel()
	return c.Members(limited)
}

// findMember returns the member with an id, or the zero value.
func findMember(members client.Members, id string) client.Member {
	i := slices.IndexFunc(members.Members, func(m client.Member) bool { return m.ID == id })
	if i < 0 {
		return client.Member{}
	}
	return members.Members[i]
}
