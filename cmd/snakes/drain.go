package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

// drainPollInterval is how often the other members are polled during drain and undrain.
const drainPollInterval = 100 * time.Millisecond

func (r *remoteCommands) newDrainCommand() *cobra.Command {
	var linger time.Duration
	cmd := &cobra.Command{
		Use: "drain", Short: "Move traffic away from a node before a restart",
		Long: `Marks the node at --server as not ready, so that load balancers and the other members use other
nodes, and waits until the other members have seen the change. The node gives load balancers up to
three seconds to notice, and then closes client connections and watches so that they fail over. It
remains a member, stores replicated writes, and still serves any requests that reach it.

The command does not wait for load balancers. --linger waits for them before the command returns,
even if the node rejects the request. The drain lasts until the node restarts or you run
'snakes undrain'.

Draining first is optional, because SIGTERM takes the same steps. No data is lost either way.`,
		Example: "  snakes drain --server http://127.0.0.1:9001\n" +
			"  snakes drain --server http://127.0.0.1:9001 && systemctl restart snakes",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return r.changeDrain(cmd, (*client.Client).Drain, "alive", linger)
		},
	}
	cmd.Flags().DurationVar(&linger, "linger", 0, "`TIME` to wait after draining, so that load balancers notice")
	return cmd
}

func (r *remoteCommands) newUndrainCommand() *cobra.Command {
	return &cobra.Command{
		Use: "undrain", Short: "Return a drained node to service",
		Long: "Returns the node at --server to service and waits until the other members have seen the change.\n" +
			"It has no effect on a node that is not drained.",
		Example: "  snakes undrain --server http://127.0.0.1:9001",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return r.changeDrain(cmd, (*client.Client).Undrain, "draining", 0)
		},
	}
}

// changeDrain sends request to the single node at --server, and waits until no member sees the node
// in the state before. It then sleeps for linger, even after an error, because the orchestrator may
// have notified the load balancers itself, as Kubernetes does.
func (r *remoteCommands) changeDrain(
	cmd *cobra.Command,
	request func(*client.Client, context.Context) (client.Accepted, error),
	before string,
	linger time.Duration,
) error {
	if err := r.requireSingleServer(cmd); err != nil {
		return err
	}
	err := r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
		begun, err := request(c, ctx)
		if err != nil {
			return err
		}
		if err := r.printOperation(begun); err != nil {
			return err
		}
		return awaitStateChange(ctx, c, begun.ID, before)
	})
	select {
	case <-cmd.Context().Done():
		return cli.ErrInterrupted
	case <-time.After(linger):
		return err
	}
}

// awaitStateChange waits until no responding member sees the member id in the state before.
func awaitStateChange(ctx context.Context, c *client.Client, id, before string) error {
	var unaware []string
	for range every(ctx, drainPollInterval) {
		views, err := c.Survey(ctx)
		if err != nil {
			return err
		}
		unaware = nil
		for _, v := range views {
			if m := findMember(v.Members, id); m.ID == id && m.State == before && !isReplica(v.Members) {
				unaware = append(unaware, v.Members.Self)
			}
		}
		if len(unaware) == 0 {
			return nil
		}
	}
	return fmt.Errorf("%w: the change has not reached %s yet", context.Cause(ctx), strings.Join(unaware, ", "))
}
