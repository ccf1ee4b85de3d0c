//go:build linux

package main

import (
	"bufio"
	"context"
	"errors"
	"math"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
)

// appTimeout limits one round trip of an appClient.
const appTimeout = time.Minute

// appLimit keeps only the start of each value, so that the client spends no time copying values.
var appLimit = redis.Limit{Item: 64, Total: math.MaxInt64}

// appClient is the Redis connection that drives the application workloads, on snakes and on Valkey alike.
// It pipelines commands and checks their replies without keeping the values.
type appClient struct {
	conn   net.Conn
	reader *redis.Reader
	id     int
	// awaitsReplicas makes each round trip with a write end with WAIT. Valkey's replicas report a write
	// after they have synced it, and snakes replies to a write only then.
	awaitsReplicas bool
	// expectsMisses makes a missing value no error.
	expectsMisses bool

	request []byte
	pending int // commands in request
}

// replies summarizes the replies of one round trip.
type replies struct {
	first  string // the first short value, such as the cursor of SCAN
	second string // the second one, such as the ID of the entry that XREADGROUP delivers
	values int    // the number of values, including those in arrays
}

func dialApp(ctx context.Context, s *system, id int) (*appClient, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(s.servers[0], "http://"))
	if err != nil {
		return nil, err
	}
	reader := redis.NewReader(bufio.NewReaderSize(conn, 64<<10))
	return &appClient{conn: conn, reader: reader, id: id, awaitsReplicas: s.onePrimary}, nil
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

// roundTrip sends the queued commands and reads their replies. An error reply is an error, and so is an
// unexpected missing value.
func (c *appClient) roundTrip() (r replies, err error) {
	if err = c.conn.SetDeadline(time.Now().Add(appTimeout)); err == nil {
		_, err = c.conn.Write(c.request)
	}
	for c.request = c.request[:0]; c.pending > 0 && err == nil; c.pending-- {
		err = c.reader.Walk(appLimit, func(e redis.Element) error {
			if e.Kind == redis.Null && c.expectsMisses {
				return nil
			}
			return r.add(e)
		})
	}
	return r, err
}

// add counts one element of a reply.
func (r *replies) add(e redis.Element) error {
	switch e.Kind {
	case redis.Null:
		return errors.New("a reply has no value")
	case redis.Value:
		r.values++
		switch r.values {
		case 1:
			r.first = string(e.Text)
		case 2:
			r.second = string(e.Text)
		}
	}
	return nil
}
