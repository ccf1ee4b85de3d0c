package node

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// maxReserve is the part of the drain timeout that is reserved for the steps after the
	// requests. Informing the members takes a second and a half if one of them does not respond,
	// and closing directory and port some milliseconds.
	maxReserve = 2 * time.Second
	// minReserve is reserved whatever the drain timeout is. Informing members that respond takes
	// milliseconds, and is worth it even if the node does not wait for requests.
	minReserve = 300 * time.Millisecond
	// lastRequestTimeout is for requests on connections that were made just before the port was
	// closed. It is a part of the time for closing directory and port.
	lastRequestTimeout = 100 * time.Millisecond
	// minStepTime is for each step, even if those before it used up the timeout. A step that has
	// nothing to wait for ends within it.
	minStepTime = 50 * time.Millisecond
	// stallTimeout is how long the disk may accept nothing while data is archived. It is enough for
	// syncing everything that was written.
	stallTimeout = time.Minute
)

// step is a step of the shutdown.
type step struct {
	awaited  string    // what the step waits for, for the log
	deadline time.Time // of the context for run
	run      func(ctx context.Context) error
	// progress, if not nil, returns a number that changes as the step proceeds. The step may then
	// exceed its deadline, see awaitProgress.
	progress func() int64
}

// shutdownSteps returns the steps of a shutdown that takes at most timeout from now on:
//
//  1. Members use other nodes, requests end, and new ones are rejected.
//  2. Writes to other members end.
//  3. The members are informed that this node stops.
//  4. Directory and port are closed.
//
// Each step may use the time that those before it left. stop ends the background work of Run.
func (n *Node) shutdownSteps(now time.Time, timeout time.Duration, stop func()) []step {
	reserve := min(maxReserve, timeout/2)
	requestsEnd := now.Add(timeout - reserve)
	reserve = max(reserve, minReserve)
	membersEnd := requestsEnd.Add(reserve * 3 / 4)
	end := requestsEnd.Add(reserve)
	var progress func() int64
	if n.archive != nil {
		progress = n.store.Written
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
			n.peerServer.End()
			commands := make(chan error, 1)
			go func() { commands <- n.redis.Drain(ctx) }()
			return errors.Join(n.server.Drain(ctx), n.peerServer.Await(ctx), <-commands)
		}},
		{awaited: "connections", deadline: requestsEnd, run: func(context.Context) error {
			n.peerServer.Close()
			n.redis.Close()
			return n.server.Close()
		}},
		{awaited: "writes to other members", deadline: requestsEnd, run: func(context.Context) error { n.replication.Close(); return nil }},
		{awaited: "exchanges with other members", deadline: membersEnd, run: func(context.Context) error { stop(); return nil }},
		{awaited: "notification of the members", deadline: membersEnd, run: func(context.Context) error { n.membership.Stop(); return nil }},
		{awaited: "directory and port", deadline: end, progress: progress, run: func(context.Context) error {
			// The port must be closed before its server. Otherwise a new connection would be reset,
			// and its client could not tell why.
			err := n.transport.StopAccepting()
			n.stoppingServer.End(lastRequestTimeout)
			return errors.Join(err, n.close())
		}},
	}
}

// runSteps runs one step after the other and returns their errors. If a step takes too long,
// because a member is silent or the disk hangs, it logs that and continues with the next. Otherwise
// the supervisor could kill the process before the later steps have run. ctx is that of the
// process.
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
	done := make(chan error, 1)
	go func() { done <- s.run(ctx) }()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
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

// awaitProgress waits for a step as long as it proceeds. If the step were cut off, the next process
// would start it from the beginning, and it would never end. Once the process is told to end, the
// step has the drain timeout.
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
