package checkcmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/check"
	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/text"
)

var (
	// ErrViolation is returned after a check has printed the violations that it found.
	ErrViolation = errors.New("the cluster violated its guarantees")
	// ErrNotRecovered is returned if no majority is available at the end of a check.
	ErrNotRecovered = errors.New("the check is incomplete because no majority is available")
)

// maxWrongPrinted is the number of violations that are printed. The report file has all operations.
const maxWrongPrinted = 3

// Report prints the result, and saves the history if there was a violation. It returns an
// error unless the check passed.
func (c *Checker) Report(r check.Result) error {
	path := ""
	if len(r.Violations) > 0 && r.History != nil { // there is none with --resume
		var err error
		if path, err = c.saveHistory(r.History); err != nil {
			fmt.Fprintln(c.Console.Stderr, "could not save the request history:", err)
			path = ""
		}
	}
	r.Violations = append([]history.Violation{}, r.Violations...) // so that an empty list is [] and not null
	summary := c.AddTarget(formatResult(r, path, cmp.Or(c.Config.Keep, c.Resume)))
	err := c.Console.PrintResult(struct {
		check.Result
		Slowest float64 `json:"slowest_ms"`
		Report  string  `json:"report,omitempty"`
	}{r, float64(r.Slowest.Microseconds()) / 1e3, path}, summary)
	switch {
	case err != nil:
		return err
	case len(r.Violations) > 0:
		return ErrViolation
	case !r.Recovered:
		return ErrNotRecovered
	}
	return nil
}

// saveHistory writes the operations to the report file and returns its path.
func (c *Checker) saveHistory(h *history.History) (string, error) {
	path := cmp.Or(c.ReportFile, "snakes-check-"+time.Now().UTC().Format("20060102T150405")+".jsonl")
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	return path, errors.Join(h.Save(file), file.Close())
}

// formatResult formats a result as text. path is the report file, and kept is the file of
// acknowledged writes. Either may be empty.
func formatResult(r check.Result, path, kept string) string {
	var b strings.Builder
	counts := fmt.Sprintf("%d operations, %d outages seen.", r.Operations, r.Outages)
	switch {
	case len(r.Violations) > 0:
		fmt.Fprintf(&b, "WRONG %s These responses violate the guarantees:\n", counts)
	case !r.Recovered:
		fmt.Fprintf(&b, "DOWN  %s The check is incomplete because no majority is available.\n", counts)
	default:
		fmt.Fprintf(&b, "OK    %s No acknowledged write was lost, no read went back in time,\n"+
			"      no lock had two holders, no watch missed a change.\n", counts)
	}
	for _, wrong := range r.Violations[:min(len(r.Violations), maxWrongPrinted)] {
		fmt.Fprintf(&b, "\n%s\n", strings.TrimSpace(wrong.Message))
	}
	if more := len(r.Violations) - maxWrongPrinted; more > 0 {
		fmt.Fprintf(&b, "\nand %d more\n", more)
	}
	if path != "" {
		fmt.Fprintf(&b, "\nThe request history is in %s. n0 is the first server, n1 the second, and so on.\n", path)
	}
	fmt.Fprintf(&b, "      %d requests were rejected and %d timed out after %v; the slowest response took %v.\n",
		r.Refused, r.Late,
		history.ClientTimeout, r.Slowest.Round(time.Millisecond))
	if r.Undecided > 0 {
		fmt.Fprintf(&b, "      %d keys had too many concurrent requests to verify their order.\n", r.Undecided)
	}
	switch {
	case !r.Recovered && len(r.Violations) == 0 && kept != "":
		fmt.Fprintf(&b, "      Finish the check once a majority is available: snakes check --resume %s\n",
			text.Quote(kept))
	case !r.Cleaned:
		fmt.Fprintf(&b, "      The test keys still exist. To delete them: snakes delete --prefix %s\n",
			text.Quote(r.Prefix))
		if r.RedisPrefix != "" {
			fmt.Fprintf(&b, "      To delete those of the Redis clients: snakes delete --prefix %s\n",
				text.Quote(r.RedisPrefix+r.Prefix))
		}
	}
	return b.String()
}
