package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/client"
)

func (r *remoteCommands) newPublishCommand() *cobra.Command {
	return &cobra.Command{
		Use: "publish CHANNEL [MESSAGE|-]", Short: "Send a message to the subscribers of a channel",
		Long: `Sends MESSAGE to the subscribers of CHANNEL on all nodes, and prints their number. If MESSAGE is "-"
or omitted, it is read from standard input. Messages are not stored.`,
		Example: "  snakes publish news hello\n  snakes publish images < logo.png",
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := r.readValue(cmd.Context(), args[1:])
			if err != nil {
				return err
			}
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				receivers, err := c.Publish(ctx, args[0], data)
				if err != nil {
					return err
				}
				return r.console().PrintResult(map[string]int{"receivers": receivers}, fmt.Sprintln(receivers))
			})
		},
	}
}

func (r *remoteCommands) newSubscribeCommand() *cobra.Command {
	var isPattern bool
	var limit uint
	cmd := &cobra.Command{
		Use: "subscribe CHANNEL", Short: "Print the messages of a channel",
		Long: `Prints the channel and the message on one line for each message, until Ctrl-C. Text with line breaks
or other unprintable characters is quoted.

After a disconnect it subscribes again, and warns on standard error that messages may be missing.
With -o json, these events are lines of the output too. It exits when no node has responded for 30s,
or for --timeout.`,
		Example: "  snakes subscribe news\n  snakes subscribe --pattern 'orders.*' -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			sub := client.Subscription{Channel: args[0]}
			if isPattern {
				sub = client.Subscription{Pattern: args[0]}
			}
			if cmd.Flags().Changed("timeout") {
				sub.Patience = r.timeout
				if r.timeout == 0 {
					sub.Patience = -1
				}
			}
			return r.withClient(cmd.Context(), func(c *client.Client) error {
				return r.printMessages(cmd.Context(), c, sub, limit)
			})
		},
	}
	cmd.Flags().BoolVar(&isPattern, "pattern", false, "treat CHANNEL as a glob pattern")
	cmd.Flags().UintVar(&limit, "limit", 0, "exit after this `NUMBER` of messages (default: no limit)")
	return cmd
}

func (r *remoteCommands) printMessages(
	ctx context.Context, c *client.Client, sub client.Subscription, limit uint,
) error {
	var count uint
	for m, err := range c.Subscribe(ctx, sub) {
		if err == nil {
			err = r.printMessage(m)
		}
		if m.Type == client.Received {
			count++
		}
		if err != nil || limit > 0 && count == limit {
			return err
		}
	}
	return nil
}

func (r *remoteCommands) printMessage(m client.Message) error {
	var content client.Content
	text := ""
	switch m.Type {
	case client.Subscribed:
		fmt.Fprintf(r.stderr, "subscribed at %s\n", m.Node)
	case client.Disconnected:
		fmt.Fprintf(r.stderr, "disconnected, so messages may be missing: %s\n", m.Reason)
	default:
		content = client.ContentOf(&client.Value{Data: m.Data})
		text = quoteUnprintable(m.Channel) + " " + quoteUnprintable(string(m.Data)) + "\n"
	}
	return r.console().PrintResult(struct {
		Event   client.MessageType `json:"event"`
		Channel string             `json:"channel,omitempty"`
		Reason  string             `json:"reason,omitempty"`
		client.Content
	}{m.Type, m.Channel, m.Reason, content}, text)
}

// quoteUnprintable quotes text if it could break a line of output or control a terminal.
func quoteUnprintable(text string) string {
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(c rune) bool { return !strconv.IsPrint(c) }) {
		return strconv.Quote(text)
	}
	return text
}
