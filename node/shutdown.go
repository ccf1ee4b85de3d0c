package node

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// maxReserve is the most time that is reserved from the drain timeout for the steps that follow
	// the requests. Notifying the members takes 1.5 s if one of them does not respond, and closing
	// the directory and the port takes a few milliseconds.
	maxReserve = 2 * time.Second
	// minReserve is reserved however short the drain timeout is. Notifying responsive members takes
	// milliseconds, and is worthwhile even if the node does not wait for requests.
	minReserve = 300 * time.Millisecond
	// lastRequestTimeout is the time allowed for requests on connections that were accepted just
	// before the port was closed. It counts towards the last step.
	lastRequestTimeout = 100 * time.Millisecond
	// minStepTime is the time that each step gets even if earlier steps have used up the timeout.
	// It is enough for a step that has nothing to wait for.
	minStepTime = 50 * time.Millisecond
	// stallTimeout is how long the disk may make no progress while data is being archived. It is
	// long enough to sync everything that was written.
	stallTimeout = time.Minute
)

// step is one step of the shutdown.
type step struct {
	awaited  string    // what the step waits for, for the log
	deadline time.Time // deadline of the context passed to run
	run      func(ctx context.Context) error
	// extend, if not nil, replaces that context with one that may outlast the deadline.
	extend func(context.Context) (context.Context, context.CancelFunc)
	// progress, if not nil, returns a counter that changes while the step makes progress. Such a
	// step may exceed its deadline; see awaitProgress.
	progress func() int64
}

// shutdownSteps returns the steps of a shutdown that finishes within timeout of now:
//
//  1. Drain the node, reject new requests, and wait for those in progress.
//  2. Close the remaining connections.
//  3. Wait for outstanding writes to other members.
//  4. Call stop, which stops the background goroutines of Run.
//  5. Notify the members that this node is stopping.
//  6. Close the data directory and the port.
//
// Each step may also use the time that earlier steps did not need.
func (n *Node) shutdownSteps(now time.Time, timeout time.Duration, stop func()) []step {
	reserve := min(maxReserve, timeout/2)
	requestsEnd := now.Add(timeout - reserve)
	reserve = max(reserve, minReserve)
	membersEnd := requestsEnd.Add(reserve * 3 / 4)
	end := requestsEnd.Add(reserve)
	var progress func() int64
	if n.archive != nil {
		progress = n.store.BytesWritten
	}
	return []step{
		{awaited: "requests", deadline: requestsEnd, run: func(ctx context.Context) error {
			n.stepDown(ctx, func() {
				n.isStopping.Store(true)
				n.membership.SetDraining(true)
				n.redis.Stop()
			})
			n.stoppingServer.Start(n.newListener(n.redis.Serve))
			n.streams.Close()
			n.peerServer.Disconnect()
			commands := make(chan error, 1)
			go func() { commands <- n.redis.Drain(ctx) }()
			return errors.Join(n.server.Drain(ctx), n.peerServer.Await(ctx), <-commands)
		}},
		{awaited: "connections", deadline: requestsEnd, run: func(context.Context) error {
			n.peerServer.Close()
			n.redis.Close()
			return n.server.Close()
		}},
		{awaited: "writes to other members", deadline: requestsEnd, run: func(ctx context.Context) error {
			n.hub.Flush(ctx)
			n.databases.Engine.Close()
			n.replication.Close()
			return nil
		}},
		{awaited: "exchanges with other members", deadline: membersEnd, run: func(context.Context) error {
			stop()
			return nil
		}},
		{awaited: "notification of the members", deadline: membersEnd, run: func(context.Context) error {
			n.membership.Stop()
			return nil
		}},
		{awaited: "directory and port", deadline: end, progress: progress, run: func(context.Context) error {
			// Close the port before its server. Otherwise a new connection would be reset, and the
			// client could not tell why.
			err := n.transport.StopAccepting()
			n.stoppingServer.DrainAndClose(lastRequestTimeout)
			return errors.Join(err, n.close())
		}},
	}
}

// runSteps runs the steps in order and returns their errors. If a step times out, because a member
// is unresponsive or the disk hangs, runSteps logs that and continues with the next step. Otherwise
// the supervisor could kill the process before the later steps have run. ctx is done once the
// process has been asked to exit.
func (n *Node) runSteps(ctx context.Context, steps []step) error {
	var errs []error
	for _, s := range steps {
		errs = append(errs, n.runStep(ctx, s))
	}
	return errors.Join(errs...)
}

func (n *Node) runStep(process context.Context, s step) error {
	ctx, cancel := context.WithTimeout(context.Background(), max(minStepTime, time.Until(s.deadline)))
	defer cancel()
	if s.extend != nil {
		ctx, cancel = s.extend(ctx)
		defer cancel()
	}
	done := make(chan error, 1)
	go func() { done <- s.run(ctx) }()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = context.Cause(ctx)
		if s.progress != nil && process.Err() == nil {
			err = n.awaitProgress(process, s.progress, done)
		}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		n.logger.Warn("shutdown step aborted at the drain timeout", "awaited", s.awaited, "timeout", n.cfg.DrainTimeout)
		return nil
	}
	return err
}

// awaitProgress waits for a step as long as it makes progress. If a slow step were aborted, every
// restart would start it over and it would never finish. Once the process has been asked to exit,
// the step gets one more drain timeout.
func (n *Node) awaitProgress(process context.Context, progress func() int64, done <-chan error) error {
	for {
		before := progress()
		select {
		case err := <-done:
			return err
		case <-process.Done():
			select {
			case err := <-done:
				return err
			case <-time.After(n.cfg.DrainTimeout):
				return context.DeadlineExceeded
			}
		case <-time.After(stallTimeout):
			if progress() == before {
				return fmt.Errorf("the disk has made no progress for %v", stallTimeout)
			}
		}
	}
}
