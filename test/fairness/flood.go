package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/client/redis"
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
			return []string{"set", fmt.Sprint(connection, os.Getpid(), ":", n), smallValue, "px", "500"}
		},
	},
}

func keyOf(connection int) string { return fmt.Sprint("c", connection, ":") }

// createData runs the commands that prepare f.
func (f flood) createData() error {
	conn, err := dial(floodToken)
	if err != nil {
		return err
	}
	defer conn.Close()
	for i := 0; f.prepare != nil && i < f.connections; i++ {
		if _, err := conn.Do(f.prepare(keyOf(i))...); err != nil {
			return err
		}
	}
	return nil
}

// startFlood runs f in a child process, so that it does not share a Go scheduler with the quiet
// application. stop returns the successful commands per second.
func startFlood(f flood) (stop func() (float64, error), err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	child := exec.Command(self, "-child", f.name, "-port", strconv.Itoa(*port))
	child.Stdout = &out
	child.Stderr = os.Stderr
	in, err := child.StdinPipe()
	if err != nil {
		return nil, err
	}
	return func() (float64, error) {
		if err := errors.Join(in.Close(), child.Wait()); err != nil {
			return 0, fmt.Errorf("flood: %w", err)
		}
		return strconv.ParseFloat(out.String(), 64)
	}, child.Start()
}

// runFlood is the child process.
func runFlood() error {
	i := slices.IndexFunc(floods, func(f flood) bool { return f.name == *asChild })
	if i < 0 {
		return fmt.Errorf("unknown flood %q", *asChild)
	}
	f := floods[i]
	var succeeded atomic.Int64
	done := make(chan error, f.connections+1)
	started := time.Now()
	for connection := range f.connections {
		go func() { done <- f.send(keyOf(connection), &succeeded) }()
	}
	go func() {
		_, err := io.Copy(io.Discard, os.Stdin)
		done <- err
	}()
	err := <-done
	fmt.Print(float64(succeeded.Load()) / time.Since(started).Seconds())
	return err
}

// send floods the node over one connection until that fails.
func (f flood) send(connection string, succeeded *atomic.Int64) error {
	conn, err := dial(floodToken)
	if err != nil {
		return err
	}
	var request []byte
	for n := 0; ; n += f.pipeline {
		request = request[:0]
		for i := range f.pipeline {
			request = redis.AppendCommand(request, f.command(connection, n+i)...)
		}
		if _, err := conn.Write(request); err != nil {
			return err
		}
		for range f.pipeline {
			if _, err := conn.ReadReply(); err == nil {
				succeeded.Add(1)
			} else if !isErrorReply(err) {
				return err
			}
		}
	}
}
