//go:build linux

package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
)

const (
	messageChannel = "bench"
	// messageSize is the size of a payload, which starts with the time at which it was sent.
	messageSize = 64
	// latencyStride is the interval between the subscribers that record latencies.
	latencyStride = 37
)

// subscribe returns a connection with a confirmed subscription. Subscriber 0 uses the second
// server, so that its messages pass between servers.
func subscribe(ctx context.Context, s *system, id int, channel string) (net.Conn, error) {
	server := s.servers[(id+1)%len(s.servers)]
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(server, "http://"))
	if err != nil {
		return nil, err
	}
	want := fmt.Sprintf("*3\r\n$9\r\nsubscribe\r\n$%d\r\n%s\r\n:1\r\n", len(channel), channel)
	got := make([]byte, len(want))
	err = conn.SetDeadline(time.Now().Add(appTimeout))
	if err == nil {
		_, err = conn.Write(redis.AppendCommand(nil, "SUBSCRIBE", channel))
	}
	if err == nil {
		_, err = io.ReadFull(conn, got)
	}
	if err == nil && string(got) != want {
		err = fmt.Errorf("SUBSCRIBE returned %q", got)
	}
	if err = cmp.Or(err, conn.SetDeadline(time.Time{})); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// discardMessages reads from a subscriber until stop closes it. stop returns an error if the server
// has disconnected the subscriber, or has sent no message.
func discardMessages(conn net.Conn) (stop func() error) {
	result := make(chan error, 1)
	go func() {
		if n, err := io.Copy(io.Discard, conn); n == 0 || !errors.Is(err, net.ErrClosed) {
			result <- fmt.Errorf("a subscription ended after %d bytes: %w", n, cmp.Or(err, io.EOF))
		}
		close(result)
	}()
	return func() error { return cmp.Or(conn.Close(), <-result) }
}

// awaitDelivery waits until messages reach subscribers on all servers. A new snakes cluster may
// still change its roster, and a new Valkey replica may not be receiving commands yet.
func awaitDelivery(ctx context.Context, s *system) error {
	return waitFor(ctx, startLimit, s.name+" to deliver messages", func() error {
		a, err := startAudience(ctx, s, messageWorkload{publishers: 1, subscribers: nodes, depth: 1})
		if err != nil {
			return err
		}
		defer a.close()
		c, err := dialApp(ctx, s, 0)
		if err != nil {
			return err
		}
		defer c.conn.Close()
		return a.publish(c)
	})
}

// audience is the subscribers of a workload. They verify and count the messages.
type audience struct {
	workload messageWorkload
	began    time.Time
	conns    []net.Conn
	reading  sync.WaitGroup
	failed   context.Context // its cause is the first error of a subscriber
	fail     context.CancelCauseFunc

	missing  atomic.Int64  // the deliveries that are still due
	caughtUp chan struct{} // signals that missing has reached zero

	mu        sync.Mutex // guards latencies
	latencies latencies
}

// startAudience subscribes the subscribers of w. The caller must close the result.
func startAudience(ctx context.Context, s *system, w messageWorkload) (*audience, error) {
	a := &audience{workload: w, began: time.Now(), caughtUp: make(chan struct{}, 1)}
	a.failed, a.fail = context.WithCancelCause(ctx)
	for id := range w.subscribers {
		conn, err := subscribe(ctx, s, id, messageChannel)
		if err != nil {
			a.close()
			return nil, err
		}
		a.conns = append(a.conns, conn)
		a.reading.Go(func() { a.fail(a.receive(conn, id%latencyStride == 0)) })
	}
	return a, nil
}

func (a *audience) close() {
	for _, conn := range a.conns {
		_ = conn.Close() // all results have been read
	}
	a.reading.Wait()
	a.fail(nil)
}

// receive reads messages until an error occurs.
func (a *audience) receive(conn net.Conn, recordsLatency bool) error {
	frame := redis.AppendCommand(nil, "message", messageChannel, strings.Repeat("m", messageSize))
	header := bytes.Clone(frame[:len(frame)-messageSize-len("\r\n")])
	in := bufio.NewReader(conn)
	for {
		if _, err := io.ReadFull(in, frame); err != nil {
			return fmt.Errorf("a subscriber was disconnected: %w", err)
		}
		payload, isMessage := bytes.CutPrefix(frame, header)
		if !isMessage {
			return fmt.Errorf("a subscriber received %q", frame)
		}
		if recordsLatency {
			latency := time.Since(a.began) - time.Duration(binary.BigEndian.Uint64(payload))
			a.mu.Lock()
			a.latencies = append(a.latencies, latency)
			a.mu.Unlock()
		}
		if a.missing.Add(-1) == 0 {
			select {
			case a.caughtUp <- struct{}{}:
			default:
			}
		}
	}
}

// publish sends one pipeline of messages.
func (a *audience) publish(c *appClient) error {
	w := a.workload
	var payload [messageSize]byte
	binary.BigEndian.PutUint64(payload[:], uint64(time.Since(a.began)))
	for range w.depth {
		c.add("PUBLISH", messageChannel, string(payload[:]))
	}
	a.missing.Add(int64(w.depth * w.subscribers))
	if _, err := c.roundTrip(); err != nil || w.publishers > 1 {
		return err
	}
	return a.awaitDeliveries()
}

// awaitDeliveries waits until all subscribers have received all messages.
func (a *audience) awaitDeliveries() error {
	timeout := time.NewTimer(appTimeout)
	defer timeout.Stop()
	for a.missing.Load() != 0 {
		select {
		case <-a.caughtUp:
		case <-a.failed.Done():
			return context.Cause(a.failed)
		case <-timeout.C:
			return fmt.Errorf("%d deliveries are missing", a.missing.Load())
		}
	}
	return nil
}

// drive publishes for d, and returns the number of deliveries and a sample of their latencies.
func (a *audience) drive(ctx context.Context, publishers []*appClient, d time.Duration) (int, latencies, error) {
	calls, err := driveApp(ctx, publishers, appWorkload{run: a.publish}, d)
	if err == nil {
		err = a.awaitDeliveries()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	recorded := a.latencies
	a.latencies = nil
	return len(calls) * a.workload.depth * a.workload.subscribers, recorded, err
}

// runMessageRound runs w on s for one round, and adds the result to sample.
func (b *bench) runMessageRound(ctx context.Context, s *system, w messageWorkload, sample *appSample) error {
	a, err := startAudience(ctx, s, w)
	if err != nil {
		return err
	}
	defer a.close()
	var publishers []*appClient
	for id := range w.publishers {
		c, err := dialApp(ctx, s, id)
		if err != nil {
			return err
		}
		defer c.conn.Close()
		publishers = append(publishers, c)
	}
	if _, _, err := a.drive(ctx, publishers, b.warmup); err != nil {
		return err
	}
	before, usageErr := s.readUsage()
	began := time.Now()
	deliveries, recorded, err := a.drive(ctx, publishers, b.duration)
	rate := float64(deliveries) / time.Since(began).Seconds()
	after, afterErr := s.readUsage()
	if err := cmp.Or(err, usageErr, afterErr); err != nil {
		return err
	}
	sample.rounds = append(sample.rounds, rate)
	sample.operations += deliveries
	sample.cpu += after.CPU - before.CPU
	sample.latencies = append(sample.latencies, recorded...)
	slices.Sort(sample.latencies)
	b.logProgress("%-44s %-7s %9.0f/s", w.name, s.name, rate)
	return nil
}
