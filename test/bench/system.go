//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/bench/proc"
)

// nodes is how many nodes each cluster has.
const nodes = 3

// startLimit is how long a cluster may take until it is ready. The limit is generous, because it
// does not check the goal for the start; see growth.started.
const startLimit = 60 * time.Second

// system is a cluster of servers, or several servers without a store, that a load can drive.
type system struct {
	name    string
	servers []string // base URLs, one for each process
	// format returns the system's requests for the closest equivalent of these consistency levels.
	format func(read, write string) load.Format
	// dial connects a load to a server; nil means by TCP.
	dial func(ctx context.Context, server *url.URL) (net.Conn, error)
	// launch starts server i, for the first time or again.
	launch func(i int) (*process, error)
	// ready returns nil if these servers can serve all requests and know each other's state.
	ready func(ctx context.Context, servers []string) error
	// onePrimary means that only the first server accepts writes.
	onePrimary bool
	// defersFiles means that the servers report records that have no file yet.
	defersFiles bool
	processes   []*process // one for each server; nil if it is not running
}

// start starts all servers and waits until they are ready.
func (s *system) start(ctx context.Context) error {
	s.processes = make([]*process, len(s.servers))
	for i := range s.servers {
		var err error
		s.processes[i], err = s.launch(i)
		if err != nil {
			return err
		}
	}
	return s.awaitReady(ctx)
}

// close kills all servers.
func (s *system) close() {
	for i, p := range s.processes {
		if p != nil {
			p.kill()
			s.processes[i] = nil
		}
	}
}

// killServer kills server i to simulate a crash.
func (s *system) killServer(i int) {
	s.processes[i].kill()
	s.processes[i] = nil
}

// restartServer starts server i again. It does not wait until the server is ready.
func (s *system) restartServer(i int) (err error) {
	s.processes[i], err = s.launch(i)
	return err
}

// serversFor returns the running servers that can do op.
func (s *system) serversFor(op load.Op) []string {
	servers, _ := s.runningServers()
	if s.onePrimary && op != load.Get {
		return servers[:1]
	}
	return servers
}

// runningServers returns the URLs and the process ids of the servers that are running.
func (s *system) runningServers() (servers []string, pids []int) {
	for i, p := range s.processes {
		if p != nil {
			servers = append(servers, s.servers[i])
			pids = append(pids, p.pid())
		}
	}
	return servers, pids
}

// awaitReady waits until all running servers are ready.
func (s *system) awaitReady(ctx context.Context) error {
	servers, _ := s.runningServers()
	return waitFor(ctx, startLimit, s.name+" to be ready", func() error {
		for _, p := range s.processes {
			if p != nil && p.checkRunning() != nil {
				return p.checkRunning()
			}
		}
		return s.ready(ctx, servers)
	})
}

// readUsage returns the usage of all running servers together.
func (s *system) readUsage() (proc.Usage, error) {
	_, pids := s.runningServers()
	return proc.Sum(pids)
}

// largestMemory returns the memory, in bytes, of the running server that has most.
func (s *system) largestMemory() (uint64, error) {
	_, pids := s.runningServers()
	var most uint64
	for _, pid := range pids {
		u, err := proc.Of(pid)
		if err != nil {
			return 0, err
		}
		most = max(most, u.RSS)
	}
	return most, nil
}

// awaitQuietDisk waits until the servers have written nothing for 300 ms, but at most 20
// seconds. Deferred writes then count for the load that caused them, and not for the next one.
//
// A node can pause for longer before it writes its files, which would then slow the next system down. The servers
// must therefore be quiet for 1.5 seconds while a node has records without a file.
func (s *system) awaitQuietDisk(ctx context.Context) error {
	isQuiet := func(since time.Time) bool {
		quiet := time.Since(since)
		return quiet > 1500*time.Millisecond ||
			quiet > 300*time.Millisecond && (!s.defersFiles || checkNoBacklog(ctx, s) == nil)
	}
	begun := time.Now()
	last, err := s.readUsage()
	quiet := time.Now()
	for err == nil && !isQuiet(quiet) && time.Since(begun) < 20*time.Second {
		if err = sleepFor(ctx, 50*time.Millisecond); err != nil {
			break
		}
		var now proc.Usage
		now, err = s.readUsage()
		if now.Written != last.Written || now.IsWrittenHidden {
			quiet = time.Now()
		}
		last = now
	}
	return err
}

// newSnakes returns a system of three nodes of snakes with data under dir. args has further
// arguments for some or all of the nodes.
func newSnakes(name, binary, dir string, args map[int][]string) (*system, error) {
	ports, err := freePorts(nodes)
	if err != nil {
		return nil, err
	}
	s := &system{name: name, servers: loopbackURLs(ports), format: load.Snakes, ready: checkSnakes, defersFiles: true}
	s.launch = func(i int) (*process, error) {
		data := filepath.Join(dir, fmt.Sprintf("%s%d", name, i))
		line := []string{
			"--port", fmt.Sprint(ports[i]), "--data", data, "--cluster", "bench", "--name", fmt.Sprintf("n%d", i),
		}
		if i > 0 {
			line = append(line, "--join", loopback(ports[0]))
		}
		line = append(line, args[i]...)
		return startProcess(fmt.Sprintf("%s node %d", name, i), data+".log", binary, line...)
	}
	return s, nil
}

// newClosed returns a system of three nodes of snakes that share a secret. They authenticate each
// other and encrypt the traffic between them.
func newClosed(binary, dir string) (*system, error) {
	secret := filepath.Join(dir, "secret")
	if out, err := exec.Command(binary, "secret", secret).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("create a secret: %w: %s", err, out)
	}
	line := []string{"--bind", "127.0.0.1", "--secret-file", secret}
	return newSnakes("closed", binary, dir, map[int][]string{0: line, 1: line, 2: line})
}

// checkSnakes returns nil if each of servers is ready and knows three members, as many of them
// alive as there are servers.
func checkSnakes(ctx context.Context, servers []string) error {
	return checkSnakesWith(ctx, nil, servers)
}

// checkSnakesWith is checkSnakes with a custom HTTP client.
func checkSnakesWith(ctx context.Context, httpClient *http.Client, servers []string) error {
	for _, server := range servers {
		c, err := client.New(client.Config{Servers: []string{server}, HTTPClient: httpClient})
		if err != nil {
			return err
		}
		defer c.Close()
		m, err := c.Members(ctx)
		if err != nil {
			return err
		}
		if m.Known != nodes || m.Alive != len(servers) {
			return fmt.Errorf("%s knows %d members and %d of them alive", server, m.Known, m.Alive)
		}
		if _, err := c.Raw(ctx, "/-/ready"); err != nil {
			return err
		}
	}
	return nil
}

// awaitSameDigests waits until all nodes of snakes have the same versions of the same keys.
func awaitSameDigests(ctx context.Context, s *system, limit time.Duration) error {
	return waitFor(ctx, limit, "equal digests", func() error {
		var digests []string
		for _, server := range s.servers {
			body, err := getBody(ctx, server+"/-/digest")
			if err != nil {
				return err
			}
			digest, err := parseDigest(body)
			if err != nil {
				return err
			}
			digests = append(digests, digest)
		}
		for _, digest := range digests {
			if digest != digests[0] {
				return fmt.Errorf("digests differ: %v", digests)
			}
		}
		return nil
	})
}

// newBare returns a system of three processes of this program, which respond with a constant. It
// has as many processes as the other systems, because on two cores three processes need more CPU
// time per request than one, and that difference is not the cost of a store.
func newBare(self, dir string) (*system, error) {
	ports, err := freePorts(nodes)
	if err != nil {
		return nil, err
	}
	s := &system{name: "bare", servers: loopbackURLs(ports), format: load.Snakes, ready: checkBare}
	s.launch = func(i int) (*process, error) {
		log := filepath.Join(dir, fmt.Sprintf("bare%d.log", i))
		return startProcess(fmt.Sprintf("bare net/http %d", i), log, self, bareFlag, loopback(ports[i]))
	}
	return s, nil
}

func checkBare(ctx context.Context, servers []string) error {
	for _, server := range servers {
		if _, err := getBody(ctx, server+"/key"); err != nil {
			return err
		}
	}
	return nil
}

// getBody returns the body of url. It fails if the status is not 200, or after five seconds.
func getBody(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s: %.200s", url, response.Status, body)
	}
	return body, nil
}
