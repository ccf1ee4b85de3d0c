//go:build e2e

package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/release"
)

// side is one of two compared workloads. connect returns the function that sends one request of a client.
type side struct {
	name    string
	system  *system
	connect func(conn net.Conn, key string) func() error
}

// BenchmarkHTTPCommands compares Redis commands over HTTP with PUT and with the transactions of etcd, and other
// requests with the previous release. Each of 48 clients on three nodes has its own keys.
//
//	go test -tags e2e ./test/bench -run '^$' -bench HTTPCommands -benchtime 10x
func BenchmarkHTTPCommands(b *testing.B) {
	const value = "0123456789abcdef0123456789abcdef"
	start := func(b *testing.B, s *system, err error) *system {
		cluster.Must(b, err)
		b.Cleanup(s.close)
		cluster.Must(b, s.start(b.Context()))
		return s
	}
	startSnakes := func(b *testing.B, binary string) *system {
		flags := []string{"--keys", "any", "--atomic-db", "9"}
		s, err := newSnakes("snakes", binary, b.TempDir(), map[int][]string{0: flags, 1: flags, 2: flags})
		return start(b, s, err)
	}
	binary := buildSnakes(b)
	b.Run("set", func(b *testing.B) {
		s := startSnakes(b, binary)
		compareSides(b,
			side{"set", s, sendHTTP("POST /-/redis/9", `["SET","KEY","`+value+`"]`)},
			side{"put", s, sendHTTP("PUT /9/KEY", value)})
	})
	b.Run("transaction", func(b *testing.B) {
		cluster.NeedPrograms(b, "etcd")
		program, _ := exec.LookPath("etcd")
		etcd, err := newEtcd(program, b.TempDir())
		start(b, etcd, err)
		body := strings.ReplaceAll(`[["SET","KEYa","V"],["SET","KEYb","V"],["SET","KEYc","V"],["SET","KEYd","V"]]`, "V", value)
		compareSides(b,
			side{"snakes", startSnakes(b, binary), sendHTTP("POST /-/redis/9/multi-exec", body)},
			side{"etcd", etcd, sendEtcdTransaction(b, value)})
	})
	b.Run("previous", func(b *testing.B) {
		program, _, err := release.Build(b.Context(), release.Previous().Version, b.TempDir())
		cluster.Must(b, err)
		current := startSnakes(b, binary)
		previous := startSnakes(b, program)
		for _, c := range []side{
			{name: "PUT", connect: sendHTTP("PUT /KEY", value)},
			{name: "GET", connect: sendHTTP("GET /KEY", "")},
			{name: "RedisGET", connect: sendRedisGet},
		} {
			b.Run(c.name, func(b *testing.B) {
				compareSides(b, side{"current", current, c.connect}, side{"previous", previous, c.connect})
			})
		}
	})
}

// compareSides alternates between two sides, so that other load on the machine affects both alike.
func compareSides(b *testing.B, pair ...side) {
	const round = 500 * time.Millisecond
	var requests, cpu, seconds [2]float64
	var clients [2][]func() error
	for i, c := range pair {
		for client := range 48 {
			conn, err := net.Dial("tcp", strings.TrimPrefix(c.system.servers[client%nodes], "http://"))
			cluster.Must(b, err)
			defer conn.Close()
			clients[i] = append(clients[i], c.connect(conn, fmt.Sprint("key", client)))
			cluster.Await(b, time.Minute, "the first request", clients[i][client])
		}
	}
	for b.Loop() {
		for i, c := range pair {
			before, err := c.system.readUsage()
			cluster.Must(b, err)
			began := time.Now()
			var count atomic.Int64
			var running sync.WaitGroup
			for _, send := range clients[i] {
				running.Go(func() {
					for ; time.Since(began) < round; count.Add(1) {
						if err := send(); err != nil {
							b.Errorf("%s: %v", c.name, err)
							return
						}
					}
				})
			}
			running.Wait()
			seconds[i] += time.Since(began).Seconds()
			after, err := c.system.readUsage()
			cluster.Must(b, err)
			requests[i] += float64(count.Load())
			cpu[i] += float64((after.CPU - before.CPU).Microseconds())
		}
	}
	for i, c := range pair {
		b.ReportMetric(requests[i]/seconds[i], c.name+"/s")
		b.ReportMetric(cpu[i]/requests[i], "cpu-µs/"+c.name)
	}
	b.ReportMetric(cpu[0]/requests[0]/(cpu[1]/requests[1]), "cpu-ratio")
	b.ReportMetric(0, "ns/op")
}

// sendHTTP returns a side.connect that replaces KEY in the request.
func sendHTTP(line, body string) func(net.Conn, string) func() error {
	return func(conn net.Conn, key string) func() error {
		body := strings.ReplaceAll(body, "KEY", key)
		request := fmt.Appendf(nil, "%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s",
			strings.ReplaceAll(line, "KEY", key), len(body), body)
		in := bufio.NewReader(conn)
		return func() error {
			_, _ = conn.Write(request) // the read fails too
			response, err := http.ReadResponse(in, nil)
			if err != nil {
				return err
			}
			text, err := io.ReadAll(response.Body)
			if response.StatusCode > http.StatusCreated {
				return fmt.Errorf("%s: %s", response.Status, text)
			}
			return err
		}
	}
}

func sendRedisGet(conn net.Conn, key string) func() error {
	c := redis.NewConn(conn)
	return func() error {
		_, err := c.Do("GET", key)
		return err
	}
}

// sendEtcdTransaction returns a side.connect that writes four keys with a TxnRequest over gRPC.
func sendEtcdTransaction(b *testing.B, value string) func(net.Conn, string) func() error {
	return func(conn net.Conn, key string) func() error {
		c, err := newEtcdConn(conn)
		cluster.Must(b, err)
		message := make([]byte, 5)
		for _, suffix := range "abcd" {
			put := append(field(1, key+string(suffix)), field(2, value)...)
			message = append(message, field(2, string(field(2, string(put))))...) // success, request_put
		}
		return func() error {
			if err := c.(*etcdConn).sendCall("Txn", message); err != nil {
				return err
			}
			status, text, err := c.readResponse()
			if err == nil && status != http.StatusOK {
				return fmt.Errorf("%s", text)
			}
			return err
		}
	}
}
