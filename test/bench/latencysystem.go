//go:build linux

package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// distantSystem is a system with one server on each of the hosts. Its clients run next to their server.
type distantSystem struct {
	*system
	hosts *cluster.Hosts
}

// distantPrograms returns snakes and the available rivals that newDistantSystem supports.
func distantPrograms(binary string, rivals []rival) []rival {
	programs := []rival{{name: "snakes", program: binary}}
	for _, r := range rivals {
		if r.version != "" && r.name != "valkey" {
			programs = append(programs, r)
		}
	}
	return programs
}

// newDistantSystem returns etcd or a build of snakes, depending on name. It uses port and the next one.
// The flags are passed to snakes.
func newDistantSystem(hosts *cluster.Hosts, name, binary, dir string, port int, flags ...string) distantSystem {
	urls := func(port int) (all []string) {
		for i := range nodes {
			all = append(all, fmt.Sprintf("http://%s:%d", hosts.Address(i), port))
		}
		return all
	}
	s := distantSystem{&system{name: name, servers: urls(port)}, hosts}
	launch := func(i int) (*process, error) {
		data := filepath.Join(dir, name+strconv.Itoa(i))
		args := []string{
			"--bind", hosts.Address(i), "--port", strconv.Itoa(port), "--insecure", "--data", data,
			"--name", fmt.Sprintf("n%d", i), "--keys", "any", "--atomic-db", benchDatabase,
		}
		if i > 0 {
			args = append(args, "--join", s.servers[0])
		}
		return startProcess(fmt.Sprintf("%s node %d", name, i), data+".log", binary, append(args, flags...)...)
	}
	if s.isEtcd() {
		launch = etcdLauncher(binary, dir, s.servers, urls(port+1))
	}
	s.launch = func(i int) (p *process, err error) {
		err = hosts.Do(i, func() error {
			p, err = launch(i)
			return err
		})
		return p, err
	}
	s.ready = s.checkReady
	return s
}

func (s distantSystem) isEtcd() bool { return s.name == "etcd" }

func (s distantSystem) httpClient() *http.Client {
	return &http.Client{
		Transport: &http.Transport{DialContext: s.hosts.Dial, DisableKeepAlives: true},
		Timeout:   appTimeout,
	}
}

// checkReady returns nil once the cluster is complete and every server accepts writes.
func (s distantSystem) checkReady(ctx context.Context, servers []string) error {
	if !s.isEtcd() {
		if err := checkSnakesWith(ctx, s.httpClient(), servers); err != nil {
			return err
		}
	}
	for i := range servers {
		c, err := s.connect(ctx, i, latencyWorkload{usesDatabase: true})
		if err != nil {
			return err
		}
		if err := errors.Join(c.do(storeRequest{isWrite: true, key: "ready"}), c.Close()); err != nil {
			return err
		}
	}
	return nil
}

// bestServer returns the server for workloads that use only one. For etcd, that is the leader.
func (s distantSystem) bestServer() (int, error) {
	if !s.isEtcd() {
		return 0, nil
	}
	for i, server := range s.servers {
		response, err := s.httpClient().Get(server + "/metrics")
		if err != nil {
			return 0, err
		}
		metrics, err := io.ReadAll(response.Body)
		if err := errors.Join(err, response.Body.Close()); err != nil {
			return 0, err
		}
		if bytes.Contains(metrics, []byte("\netcd_server_is_leader 1\n")) {
			return i, nil
		}
	}
	return 0, errors.New("etcd has no leader")
}

// latencyClient is a connection to one server, in the protocol and database of a workload.
type latencyClient struct {
	requestConn
	prefix  string        // of all keys
	timeout time.Duration // of do, or 0 for appTimeout
}

func (s distantSystem) connect(ctx context.Context, server int, w latencyWorkload) (c latencyClient, err error) {
	conn, err := s.hosts.Dial(ctx, "tcp", strings.TrimPrefix(s.servers[server%nodes], "http://"))
	if err != nil {
		return c, err
	}
	switch {
	case s.isEtcd():
		c.requestConn, err = newEtcdConn(conn)
	case w.usesHTTP:
		c.requestConn = &httpConn{Conn: conn, reader: bufio.NewReader(conn)}
		if w.usesDatabase {
			c.prefix = benchDatabase + "/"
		}
	default:
		c.requestConn = &valkeyConn{Conn: redis.NewConn(conn), isSnakes: true}
		_, err = c.command("SELECT", benchDatabase)
	}
	if err != nil {
		return c, errors.Join(err, conn.Close())
	}
	return c, nil
}

// do executes a read or a write. A missing key is an error.
func (c latencyClient) do(r storeRequest) error {
	r.key = c.prefix + r.key
	deadline := time.Now().Add(cmp.Or(c.timeout, appTimeout))
	if err := errors.Join(c.SetDeadline(deadline), c.sendRequest(r)); err != nil {
		return err
	}
	status, body, err := c.readResponse()
	if err == nil && status >= http.StatusMultipleChoices {
		return fmt.Errorf("status %d: %.200s", status, body)
	}
	return err
}

// command executes a command on a connection that uses the Redis protocol.
func (c latencyClient) command(args ...string) ([]byte, error) {
	if err := c.SetDeadline(time.Now().Add(appTimeout)); err != nil {
		return nil, err
	}
	return c.requestConn.(*valkeyConn).Do(args...)
}

// httpConn is a connection to the HTTP API of snakes, at the default consistency level.
type httpConn struct {
	net.Conn
	reader *bufio.Reader
	acks   string // the header Snakes-Acks of the last response
}

// sendRequest implements requestConn.
func (c *httpConn) sendRequest(r storeRequest) error {
	method := http.MethodGet
	if r.isWrite {
		method = http.MethodPut
	}
	request, err := http.NewRequest(method, "http://"+c.RemoteAddr().String()+"/"+r.key, bytes.NewReader(r.value))
	if err != nil {
		return err
	}
	return request.Write(c)
}

// readResponse implements requestConn.
func (c *httpConn) readResponse() (status int, body []byte, err error) {
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return 0, nil, err
	}
	c.acks = response.Header.Get("Snakes-Acks")
	body, err = io.ReadAll(response.Body)
	return response.StatusCode, body, errors.Join(err, response.Body.Close())
}
