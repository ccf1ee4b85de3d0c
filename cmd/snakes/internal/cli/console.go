package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
)

// Console has the standard streams of a client command, and the flags that affect their use.
type Console struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// JSON is set by -o json, and Yes by --yes.
	JSON, Yes bool
}

// PrintResult prints text, or result with -o json. A []byte result is a response body and is
// printed unchanged. Any other result is encoded as one line of JSON.
func (c Console) PrintResult(result any, text string) error {
	answer, isAnswer := result.([]byte)
	switch {
	case !c.JSON:
		return c.Print([]byte(text))
	case isAnswer:
		return c.Print(answer)
	}
	return c.PrintJSON(result)
}

// PrintJSON writes v to standard output, as one line.
func (c Console) PrintJSON(v any) error {
	line, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return c.Print(append(line, '\n'))
}

// Print writes data to standard output, unchanged.
func (c Console) Print(data []byte) error {
	if _, err := c.Stdout.Write(data); err != nil {
		return fmt.Errorf("write to standard output: %w", err)
	}
	return nil
}

// WarnOfMissing prints which members did not take part in a write that succeeded. It returns err.
func (c Console) WarnOfMissing(receipt client.Receipt, err error) error {
	if err == nil && len(receipt.Missing) > 0 {
		fmt.Fprintf(c.Stderr, "acknowledged by %d of %d members; missing: %s\n",
			receipt.Acks, receipt.N, strings.Join(receipt.Missing, ", "))
	}
	return err
}

// Confirm returns nil if the user accepts the action that what describes, either with --yes or at a
// terminal prompt.
func (c Console) Confirm(ctx context.Context, what string) error {
	if c.Yes {
		return nil
	}
	if !IsTerminal(c.Stdin) {
		return NewUsageError(what, "Pass --yes to confirm.")
	}
	fmt.Fprintf(c.Stderr, "%s\nContinue? [y/N] ", what)
	yes, err := readYes(ctx, c.Stdin)
	if err == nil && !yes {
		err = errors.New("cancelled; nothing was changed")
	}
	return err
}

// readYes reads a line and reports whether it is "y" or "yes".
func readYes(ctx context.Context, in io.Reader) (bool, error) {
	answer, err := Interruptible(ctx, func() (string, error) { return bufio.NewReader(in).ReadString('\n') })
	if errors.Is(err, ErrInterrupted) {
		return false, err
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("read confirmation: %w", err)
	}
	return slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer))), nil
}
