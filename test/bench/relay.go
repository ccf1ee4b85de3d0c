//go:build linux

package main

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// relay forwards TCP connections and UDP packets to a server after a delay. Responses are not
// delayed, so a round trip takes one delay longer.
type relay struct {
	delay  atomic.Int64 // time.Duration
	to     string       // the address of the server
	tcp    net.Listener
	udp    net.PacketConn
	cancel context.CancelFunc
	work   sync.WaitGroup
	window chan struct{} // has one element for each delayed UDP packet
}

// chunk is a part of a TCP stream, and the time at which to forward it.
type chunk struct {
	data []byte
	due  time.Time
}

const (
	// relayChunks limits the delayed chunks per connection. At the limit the relay stops reading,
	// so that TCP flow control blocks the sender.
	relayChunks = 1024
	// relayChunk is how many bytes a chunk has at most.
	relayChunk = 16 << 10
	// relayPackets is how many UDP packets are delayed at a time, at most. The relay drops others.
	relayPackets = 1024
)

// newRelay returns a relay that listens at one address and forwards to another one until close.
func newRelay(at, to string) (*relay, error) {
	tcp, err := net.Listen("tcp", at)
	if err != nil {
		return nil, err
	}
	udp, err := net.ListenPacket("udp", at)
	if err != nil {
		return nil, errors.Join(err, tcp.Close())
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &relay{to: to, tcp: tcp, udp: udp, cancel: cancel, window: make(chan struct{}, relayPackets)}
	r.work.Go(func() { r.acceptConnections(ctx) })
	r.work.Go(func() { r.forwardPackets(ctx) })
	return r, nil
}

// close closes all connections and waits for the relay's goroutines.
func (r *relay) close() {
	r.cancel()
	_ = r.tcp.Close() // pending data is not needed
	_ = r.udp.Close()
	r.work.Wait()
}

// dueTime returns the time at which to forward data that arrives now.
func (r *relay) dueTime() time.Time { return time.Now().Add(time.Duration(r.delay.Load())) }

// acceptConnections accepts TCP connections and forwards each of them to the server.
func (r *relay) acceptConnections(ctx context.Context) {
	for {
		from, err := r.tcp.Accept()
		if err != nil {
			return
		}
		r.work.Go(func() {
			defer from.Close()
			var dialer net.Dialer
			to, err := dialer.DialContext(ctx, "tcp", r.to)
			if err != nil {
				return // the client sees that its connection is closed
			}
			defer to.Close()
			closeBoth := func() {
				_ = from.Close() // either may be closed already
				_ = to.Close()
			}
			defer context.AfterFunc(ctx, closeBoth)()
			r.work.Go(func() {
				r.forwardLate(to, from)
				closeBoth()
			})
			buffer := make([]byte, relayChunk)
			for {
				n, err := to.Read(buffer)
				if _, writeErr := from.Write(buffer[:n]); err != nil || writeErr != nil {
					return
				}
			}
		})
	}
}

// forwardLate copies data from one connection to another, with the delay, until either fails.
func (r *relay) forwardLate(to, from net.Conn) {
	chunks := make(chan chunk, relayChunks)
	r.work.Go(func() {
		defer close(chunks)
		for {
			data := make([]byte, relayChunk)
			n, err := from.Read(data)
			if n > 0 {
				chunks <- chunk{data[:n], r.dueTime()} // the loop below receives all of them
			}
			if err != nil {
				return
			}
		}
	})
	failed := false
	for c := range chunks {
		if failed {
			continue // until the reader fails, too
		}
		time.Sleep(time.Until(c.due))
		if _, err := to.Write(c.data); err != nil {
			failed = true
			_ = from.Close() // ends the Read above
		}
	}
}

// forwardPackets forwards UDP packets to the server. It discards the server's responses.
func (r *relay) forwardPackets(ctx context.Context) {
	to, err := net.Dial("udp", r.to)
	if err != nil {
		return
	}
	var late sync.WaitGroup
	defer func() {
		late.Wait()
		_ = to.Close() // UDP has nothing left to send
	}()
	for {
		data := make([]byte, 64<<10)
		n, _, err := r.udp.ReadFrom(data)
		if err != nil {
			return
		}
		select {
		case r.window <- struct{}{}:
		default:
			continue
		}
		due := r.dueTime()
		late.Go(func() {
			defer func() { <-r.window }()
			if sleepUntil(ctx, due) {
				_, _ = to.Write(data[:n]) // UDP may lose packets
			}
		})
	}
}

func sleepUntil(ctx context.Context, due time.Time) bool {
	return sleepFor(ctx, time.Until(due)) == nil
}
