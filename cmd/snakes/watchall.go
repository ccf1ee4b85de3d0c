package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"os/exec"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/job"
	"github.com/protocol7/snakes/cmd/snakes/internal/plan"
	"github.com/protocol7/snakes/cmd/snakes/internal/reloader"
	"github.com/protocol7/snakes/node/client"
)

// runForAll runs a command with all watched keys after each burst of changes, until the watch stops.
func (w *watcher) runForAll(ctx context.Context, cluster plan.Cluster, what client.Watch, command []string) error {
	what.Outages = true
	commands := w.newCommandJob()
	mirror := &reloader.Mirror{Cluster: cluster, Prefix: what.Prefix}
	loop := reloader.Loop{
		Watch: func(ctx context.Context) iter.Seq2[client.Event, error] { return cluster.Client.Watch(ctx, what) },
		Read:  mirror.Read,
		Execute: func(ctx context.Context, input []byte) (failure, err error) {
			return w.runWithInput(ctx, commands, command, input)
		},
		Report: func(problem string) { fmt.Fprintln(w.stderr, "snakes:", problem) },
		Limit:  w.limit,
	}
	return loop.Run(ctx)
}

// runWithInput implements reloader.Loop.Execute.
func (w *watcher) runWithInput(ctx context.Context, j *job.Job, command []string, input []byte) (failure, err error) {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stdout = w.stdout
	cmd.Stderr = w.stderr
	cmd.Env = w.environ
	cmd.WaitDelay = time.Second // a background process of the command may keep standard input open
	done, err := w.startChild(j, cmd)
	if err != nil {
		return nil, err
	}
	select {
	case result := <-done:
		if result == nil || errors.Is(result, exec.ErrWaitDelay) {
			return nil, nil
		}
		return fmt.Errorf("%s failed with %w", command[0], exitOfChild(result)), nil
	case <-ctx.Done():
		defer j.Terminate(job.GraceTime).Stop()
		<-done
		return nil, ctx.Err()
	}
}
