package checkcmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/check"
	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

// Checker holds the settings and the state of one run of 'snakes check'.
type Checker struct {
	// Console receives the progress and the result.
	Console cli.Console
	// Config configures the clients. Run supplies Servers, Prefix and Progress.
	Config check.Config
	// Duration limits the run, and Timeout its first request. Zero means no limit.
	Duration, Timeout time.Duration
	// Resume, unless empty, is the Config.Keep of an earlier run, which is verified instead of starting clients.
	Resume string
	// ReportFile receives the history around a violation. If it is empty, the file is named after the time.
	ReportFile string
	// AddTarget adds the flags that select the cluster to the commands that a message suggests.
	AddTarget func(message string) string

	progress *cli.Progress
}

// Run checks the servers of all, or resumes an earlier check. Cancelling ctx finishes the check as if Duration had
// elapsed, and is not an error.
func (c *Checker) Run(ctx context.Context, all *client.Client) (check.Result, error) {
	cfg := c.Config
	cfg.Servers = all.Servers()
	cfg.Prefix = "snakescheck" + strings.ToLower(rand.Text()[:8])
	cfg.Progress = c.showProgress
	limited, cancel := cli.WithTimeout(ctx, c.Timeout)
	defer cancel()
	_, err := all.Delete(limited, cfg.Prefix, client.Default) // fails early for a read-only token
	answer, answered := errors.AsType[*client.Error](err)
	if err != nil && (c.Resume == "" || answered && answer.Status < http.StatusInternalServerError) {
		return check.Result{}, err // --resume waits for an unavailable cluster instead
	}
	c.progress = cli.NewProgress(c.Console.Stderr, "check")
	defer c.progress.Clear()
	if c.Resume != "" {
		return check.Resume(ctx, cfg, c.Resume)
	}
	if c.Duration > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, c.Duration)
		defer stop()
	}
	return check.Run(ctx, cfg)
}

func (c *Checker) showProgress(p check.Progress) {
	c.progress.Draw(func() string {
		line := fmt.Sprintf("%d operations, %d rejected, %d timed out, %d outages",
			p.Operations, p.Refused, p.Late, p.Outages)
		if len(p.Down) > 0 {
			line += "; down: " + cli.Printable(strings.Join(p.Down, ", "))
		}
		if p.Waiting {
			line += "; waiting for a majority"
		}
		return line
	})
}
