package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

// membersPollInterval is the refresh interval of 'snakes members --watch'.
const membersPollInterval = time.Second

func (r *remoteCommands) newMembersCommand() *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use: "members [--watch]", Short: "Show the members of the cluster",
		Long: `Shows the members of the cluster as seen by the responding node, which is marked with *. To query
all members, use 'snakes status'.

With --watch, it runs until Ctrl-C. On a terminal, the table refreshes every second. In a file or
pipe, the table is printed again whenever something other than a timing or a counter changes.`,
		Example: "  snakes members\n  snakes members --watch\n  snakes members -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !watch {
				return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
					return r.printResponse(ctx, c, r.membersPath())
				})
			}
			return r.withClient(cmd.Context(), func(c *client.Client) error { return r.watchMembers(cmd.Context(), c) })
		},
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "keep showing changes until Ctrl-C")
	return cmd
}

func (r *remoteCommands) membersPath() string {
	if r.wantsJSON() {
		return "/-/members"
	}
	return "/-/members?format=text"
}

// clearScreen moves the cursor of a terminal to the top left corner and clears the screen.
const clearScreen = "\x1b[H\x1b[2J"

// watchMembers prints the members until ctx is done. If the first request fails, it returns the
// error. Later errors are printed, and polling continues.
func (r *remoteCommands) watchMembers(ctx context.Context, c *client.Client) error {
	terminal := !r.wantsJSON() && cli.IsTerminal(r.stdout)
	shown := "" // the state or the error that was printed last
	for range every(ctx, membersPollInterval) {
		answer, state, err := r.fetchTableAndState(ctx, c)
		switch {
		case ctx.Err() != nil:
		case err != nil && shown == "":
			return err // the command line may be wrong
		case err != nil && err.Error() != shown:
			fmt.Fprintln(r.stderr, "snakes:", err)
			shown = err.Error()
		case err == nil && (terminal || state != shown):
			if terminal {
				answer = append([]byte(clearScreen), answer...)
			}
			if err := r.console().Print(answer); err != nil {
				return err
			}
			shown = state
		}
	}
	return cli.ErrInterrupted
}

// fetchTableAndState returns the output of the command, and a fingerprint of the member list that
// excludes timings and counters. The table is printed again when the fingerprint changes.
func (r *remoteCommands) fetchTableAndState(
	ctx context.Context, c *client.Client,
) (table []byte, state string, err error) {
	limited, cancel := r.withTimeout(ctx)
	defer cancel()
	members, err := c.Members(limited)
	if err != nil {
		return nil, "", err
	}
	if table, err = c.Raw(limited, r.membersPath()); err != nil {
		return nil, "", err
	}
	members.Disk.Free = 0
	members.Tombstones = 0
	members.Index.Used = 0
	members.Index.Reusable = 0
	members.ExpiryLag = 0
	members.Access = nil
	members.Tokens = nil
	members.QuotasReached = nil
	for i := range members.Members {
		m := &members.Members[i]
		m.RTT = 0
		m.ClockSkew = 0
		m.Keys = 0
		m.Behind = 0
		m.Blocks = 0
	}
	text, err := json.Marshal(members)
	return table, string(text), err
}
