package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
)

// confirm returns nil if the user accepts the action that what describes, either with --yes or at a
// terminal prompt.
func (r *remoteCommands) confirm(ctx context.Context, what string) error {
	if r.yes {
		return nil
	}
	if !cli.IsTerminal(r.stdin) {
		return &usageError{what, "Pass --yes to confirm."}
	}
	fmt.Fprintf(r.stderr, "%s\nContinue? [y/N] ", what)
	yes, err := readYes(ctx, r.stdin)
	if err == nil && !yes {
		err = errors.New("cancelled; nothing was changed")
	}
	return err
}

// readYes reads a line and reports whether it is "y" or "yes".
func readYes(ctx context.Context, in io.Reader) (bool, error) {
	answer, err := cli.Interruptible(ctx, func() (string, error) { return bufio.NewReader(in).ReadString('\n') })
	if errors.Is(err, cli.ErrInterrupted) {
		return false, err
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("read confirmation: %w", err)
	}
	return slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer))), nil
}
