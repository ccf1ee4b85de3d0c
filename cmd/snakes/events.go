package main

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/client"
)

func (r *remoteCommands) newEventsCommand() *cobra.Command {
	var follow, all bool
	cmd := &cobra.Command{
		Use: "events [-f|--all]", Short: "Show recent events of a node or of all members",
		Long: `Prints the last 500 events since the node started, such as membership changes, catch-up, repairs,
purged tombstones and disk failures. With -o json, each event is one line of JSON.

With --all, it merges the events of all responding members, ordered by each member's own timestamps.

With -f, it follows new events until Ctrl-C, even across a restart of the node. If the node does not
respond for 5s, it switches to the next node in --server. It exits when no node has responded for
30s.`,
		Example: "  snakes events\n  snakes events --all\n  snakes events -f --server http://127.0.0.1:9001 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case follow && all:
				return usageErrorf(cmd, "-f and --all cannot be used together")
			case all:
				return r.sendRequest(cmd.Context(), r.printAllEvents)
			case follow:
				r.timeout = min(r.timeout, 0) // no timeout, but a negative one is still rejected
			}
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return r.printEvents(c.Events(ctx, follow))
			})
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "follow new events until Ctrl-C")
	cmd.Flags().BoolVar(&all, "all", false, "show the events of all members, ordered by time")
	return cmd
}

// printAllEvents prints the events of all responding members in chronological order.
func (r *remoteCommands) printAllEvents(ctx context.Context, c *client.Client) error {
	views, err := r.surveyWithToken(ctx, c)
	if err != nil {
		return err
	}
	var events []client.LogEvent
	for _, v := range views {
		if v.Err != nil {
			fmt.Fprintf(r.stderr, "%s is not responding: %v\n", v.Server, v.Err)
			continue
		}
		member, err := r.newClient(v.Server)
		if err != nil {
			return err
		}
		defer member.Close()
		for event, err := range member.Events(ctx, false) {
			if err != nil {
				return err
			}
			events = append(events, event)
		}
	}
	slices.SortStableFunc(events, func(a, b client.LogEvent) int { return a.Time.Compare(b.Time) })
	for _, event := range events {
		if err := r.console().PrintResult(event, event.Node+" "+formatEvent(event)); err != nil {
			return err
		}
	}
	return nil
}

func (r *remoteCommands) printEvents(events iter.Seq2[client.LogEvent, error]) error {
	node := ""
	for event, err := range events {
		if err != nil {
			return err
		}
		if node != "" && event.Node != node {
			fmt.Fprintf(r.stderr, "now showing the events of %s\n", event.Node)
		}
		node = event.Node
		if err := r.console().PrintResult(event, formatEvent(event)); err != nil {
			return err
		}
	}
	return nil
}

func formatEvent(event client.LogEvent) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %-5s %s: %s", event.Time.UTC().Format(time.RFC3339), event.Level, event.Part, event.What)
	for _, name := range slices.Sorted(maps.Keys(event.Facts)) {
		fmt.Fprintf(&b, " %s=%q", name, event.Facts[name])
	}
	return b.String() + "\n"
}
