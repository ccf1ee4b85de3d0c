package node

import (
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/node/internal/cluster/shutdown"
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
	// handshakeTime is the time allowed for the last TCP handshakes of a proxy, and proxyRequestTime for its last
	// requests.
	handshakeTime    = 20 * time.Millisecond
	proxyRequestTime = 200 * time.Millisecond
)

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
func (n *Node) shutdownSteps(now time.Time, timeout time.Duration, stop func()) []shutdown.Step {
	reserve := min(maxReserve, timeout/2)
	requestsEnd := now.Add(timeout - reserve)
	reserve = max(reserve, minReserve)
	membersEnd := requestsEnd.Add(reserve * 3 / 4)
	end := requestsEnd.Add(reserve)
	var progress func() int64
	if n.restart.archive != nil {
		progress = n.store.BytesWritten
	}
	return []shutdown.Step{
		{Awaited: "requests", Deadline: requestsEnd, Run: func(ctx context.Context) error {
			n.stepDown(ctx, func() {
				n.isStopping.Store(true)
				n.membership.SetDraining(true)
				n.redis.Stop()
			})
			n.http.stoppingServer.Start(n.newListener(n.redis.Serve))
			n.http.streams.Close()
			n.http.peerServer.Disconnect()
			commands := make(chan error, 1)
			go func() { commands <- n.redis.Drain(ctx) }()
			return errors.Join(n.http.server.Drain(ctx), n.http.peerServer.Await(ctx), <-commands)
		}},
		{Awaited: "connections", Deadline: requestsEnd, Run: func(context.Context) error {
			n.http.peerServer.Close()
			n.redis.Close()
			return n.http.server.Close()
		}},
		{Awaited: "writes to other members", Deadline: requestsEnd, Run: func(ctx context.Context) error {
			n.hub.Flush(ctx)
			n.databases.Engine.Close()
			n.replication.Close()
			return nil
		}},
		{Awaited: "exchanges with other members", Deadline: membersEnd, Run: func(context.Context) error {
			stop()
			return nil
		}},
		{Awaited: "notification of the members", Deadline: membersEnd, Run: func(context.Context) error {
			n.membership.Stop()
			return nil
		}},
		{Awaited: "directory and port", Deadline: end, Progress: progress, Run: func(context.Context) error {
			// Close the port before its server. Otherwise a new connection would be reset, and the
			// client could not tell why.
			err := n.closePort(end)
			n.http.stoppingServer.DrainAndClose(lastRequestTimeout)
			return errors.Join(err, n.close())
		}},
	}
}

// closePort stops accepting connections. A proxy without health checks connects until the last moment, and must not
// repeat a write after a reset. closePort therefore lets its established connections reach the stopping server.
func (n *Node) closePort(deadline time.Time) error {
	if !n.http.mux.HasProxy() {
		return n.transport.StopAccepting()
	}
	n.transport.StopHandshakes()
	time.Sleep(handshakeTime)
	err := n.transport.StopAccepting()
	time.Sleep(min(proxyRequestTime, time.Until(deadline)/2))
	return err
}

func (n *Node) stepRunner() shutdown.Runner {
	return shutdown.Runner{DrainTimeout: n.cfg.DrainTimeout, Logger: n.logger}
}
