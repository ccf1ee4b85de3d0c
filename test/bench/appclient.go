//go:build linux

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client/redis"
)

// appTimeout limits one round trip of an appClient.
const appTimeout = time.Minute

// appClient is the Redis connection that drives the application workloads, on snakes and on Valkey alike.
// It pipelines commands and checks their replies without keeping the values.
type appClient struct {
	conn   net.Conn
	reader *bufio.Reader
	id     int
	// awaitsReplicas makes each round trip with a write end with WAIT. Valkey's replicas report a write
	// after they have synced it, and snakes replies to a write only then.
	awaitsReplicas bool

	request []byte
	pending int // commands in request
}

// replies summarizes the replies of one round trip.
type replies struct {
	first  string // the first short value, such as the cursor of SCAN
	values int    // the number of values, including those in arrays
}

func dialApp(ctx context.Context, s *system, id int) (*appClient, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(s.servers[0], "http://"))
	if err != nil {
		return nil, err
	}
	return &appClient{conn: conn, reader: bufio.NewReaderSize(conn, 64<<10), id: id, awaitsReplicas: s.onePrimary}, nil
}

// add queues a command.
func (c *appClient) add(args ...string) *appClient {
	c.request = redis.AppendCommand(c.request, args...)
	c.pending++
	return c
}

// write is roundTrip for commands that write.
func (c *appClient) write() (replies, error) {
	if c.awaitsReplicas {
		c.add("WAIT", strconv.Itoa(nodes-1), "0")
	}
	return c.roundTrip()
}

// roundTrip sends the queued commands and reads their replies. An error reply or a missing value is an
// error, because no workload expects one.
func (c *appClient) roundTrip() (r replies, err error) {
	if err = c.conn.SetDeadline(time.Now().Add(appTimeout)); err == nil {
		_, err = c.conn.Write(c.request)
	}
	for c.request = c.request[:0]; c.pending > 0 && err == nil; c.pending-- {
		err = c.readReply(&r)
	}
	return r, err
}

func (c *appClient) readReply(r *replies) error {
	line, err := c.reader.ReadSlice('\n')
	if err != nil {
		return err
	}
	if len(line) < 3 {
		return redis.ErrProtocol
	}
	kind := line[0]
	text := line[1 : len(line)-2]
	switch kind {
	case '-':
		return redis.Refusal(text)
	case '+', ':':
		r.addValue(text)
		return nil
	}
	length, err := strconv.Atoi(string(text))
	switch {
	case err != nil || kind != '*' && kind != '$':
		return fmt.Errorf("%w: %q", redis.ErrProtocol, line)
	case length < 0:
		return errors.New("a reply has no value")
	case kind == '*':
		for ; length > 0 && err == nil; length-- {
			err = c.readReply(r)
		}
		return err
	}
	if text, err = c.reader.Peek(min(length, 64)); err == nil {
		r.addValue(text)
		_, err = c.reader.Discard(length + 2)
	}
	return err
}

func (r *replies) addValue(text []byte) {
	if r.values++; r.values == 1 {
		r.first = string(text)
	}
}
