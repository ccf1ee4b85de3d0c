//go:build system

package fairness

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// flood is a workload that sends commands as fast as the node replies.
type flood struct {
	name        string
	connections int
	pipeline    int // commands per round trip
	// prepare returns the command that creates the data of a connection. It may be nil.
	prepare func(connection string) []string
	// command returns the command with number n.
	command func(connection string, n int) []string
}

var smallValue = strings.Repeat("v", 100)

var floods = []flood{
	{
		name: "Pipelines", connections: 16, pipeline: 1000,
		command: func(connection string, n int) []string {
			return []string{"set", connection + strconv.Itoa(n%1000), smallValue}
		},
	},
	{
		name: "Scripts", connections: 32, pipeline: 1,
		command: func(connection string, _ int) []string {
			const script = "local sum = 0 for i = 1, 20000 do sum = sum + i % 7 end " +
				"return redis.call('incrby', KEYS[1], sum)"
			return []string{"eval", script, "1", connection}
		},
	},
	{
		name: "Large collections", connections: 16, pipeline: 1,
		prepare: func(connection string) []string {
			args := []string{"hset", connection}
			for i := range 10_000 {
				args = append(args, "field"+strconv.Itoa(i), "0123456789")
			}
			return args
		},
		command: func(connection string, n int) []string {
			return []string{"hset", connection, "field" + strconv.Itoa(n%10_000), strconv.Itoa(n)}
		},
	},
	{
		name: "Short-lived keys", connections: 64, pipeline: 16,
		command: func(connection string, n int) []string {
			return []string{"set", fmt.Sprint(connection, n), smallValue, "px", "500"}
		},
	},
}

// start floods n until the end of the test, and returns the number of successful commands. It returns
// once each connection has been served on average.
func (f flood) start(t testing.TB, n node) *atomic.Int64 {
	succeeded := new(atomic.Int64)
	var running sync.WaitGroup
	t.Cleanup(running.Wait) // after the connections have been closed
	connections := make(map[string]*redis.Conn)
	for i := range f.connections {
		name := fmt.Sprint("c", i, ":")
		connections[name] = n.dial(t, floodToken)
		if f.prepare != nil {
			_, err := connections[name].Do(f.prepare(name)...)
			cluster.Must(t, err)
		}
	}
	for name, conn := range connections {
		running.Go(func() {
			if err := f.send(conn, name, succeeded); t.Context().Err() == nil {
				t.Errorf("flood: %v", err)
			}
		})
	}
	n.Await(time.Minute, "the flood is served", func() error {
		if got := succeeded.Load(); got < int64(f.connections*f.pipeline) {
			return fmt.Errorf("%d commands have succeeded", got)
		}
		return nil
	})
	return succeeded
}

// send floods the node over one connection until that fails.
func (f flood) send(conn *redis.Conn, name string, succeeded *atomic.Int64) error {
	var request []byte
	for n := 0; ; n += f.pipeline {
		request = request[:0]
		for i := range f.pipeline {
			request = redis.AppendCommand(request, f.command(name, n+i)...)
		}
		if _, err := conn.Write(request); err != nil {
			return err
		}
		for range f.pipeline {
			if _, err := conn.ReadReply(); err == nil {
				succeeded.Add(1)
			} else if _, isReply := errors.AsType[redis.ServerError](err); !isReply {
				return err
			}
		}
	}
}
