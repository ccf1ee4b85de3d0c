package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client/redis"
)

const (
	quietToken = "token-of-the-quiet-application"
	floodToken = "token-of-the-flooding-application"
	tokens     = "admin token-of-the-operators\n" +
		"write " + quietToken + " name=quiet db=1\n" +
		"write " + floodToken + " name=flood db=2\n"

	// goal is the highest acceptable ratio of the p99 latency under a flood to the idle one.
	goal = 5
	// rounds is how often idle periods and floods alternate.
	rounds = 2
	// pause is the time between two requests of the quiet application.
	pause = time.Millisecond
)

var (
	binary  = flag.String("snakes", "", "the binary to measure, instead of building one")
	port    = flag.Int("port", 19100, "the port of the node")
	period  = flag.Duration("period", 3*time.Second, "the length of each flood and of each idle period")
	only    = flag.String("only", "", "run only the floods whose names contain this text")
	asChild = flag.String("child", "", "internal: run this flood until standard input closes")
)

func main() {
	flag.Parse()
	run := measureAll
	if *asChild != "" {
		run = runFlood
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "fairness:", err)
		os.Exit(1)
	}
}

func measureAll() error {
	dir, err := os.MkdirTemp("", "fairness")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if *binary == "" {
		*binary = filepath.Join(dir, "snakes")
		build := exec.Command("go", "build", "-o", *binary, "github.com/protocol7/snakes/cmd/snakes")
		if out, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("build the node: %w: %s", err, out)
		}
	}
	fmt.Println("| Flood | Its commands per second | SET p99, idle and flooded | GET p99, idle and flooded | Errors |")
	fmt.Println("|---|---:|---|---|---:|")
	var missed []string
	for i, f := range floods {
		if !strings.Contains(f.name, *only) {
			continue
		}
		r, err := measure(f, filepath.Join(dir, strconv.Itoa(i)))
		if err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		setText, setRatio := compare(r.idle.sets, r.flooded.sets)
		getText, getRatio := compare(r.idle.gets, r.flooded.gets)
		failures := r.idle.errors + r.flooded.errors
		fmt.Printf("| %s | %.0f | %s | %s | %d |\n", f.name, r.floodRate, setText, getText, failures)
		if failures > 0 || max(setRatio, getRatio) > goal {
			missed = append(missed, f.name)
		}
	}
	if missed != nil {
		return fmt.Errorf("the goal was missed for: %s", strings.Join(missed, ", "))
	}
	return nil
}

// samples holds the latencies of the quiet application.
type samples struct {
	sets, gets []time.Duration
	errors     int
}

type result struct {
	idle, flooded samples
	floodRate     float64 // successful commands per second
}

func compare(idle, flooded []time.Duration) (text string, ratio float64) {
	p99 := func(all []time.Duration) float64 {
		slices.Sort(all)
		return all[len(all)*99/100].Seconds() * 1000
	}
	ratio = p99(flooded) / p99(idle)
	return fmt.Sprintf("%.2f ms, %.2f ms (%.1f×)", p99(idle), p99(flooded), ratio), ratio
}

// measure runs one flood against a new node in dir.
func measure(f flood, dir string) (r result, err error) {
	node, err := startNode(dir)
	if err != nil {
		return r, err
	}
	defer func() {
		_ = node.Process.Kill() // fails if the node has exited, which the requests have reported
		_ = node.Wait()
	}()
	conn, err := awaitNode()
	if err != nil {
		return r, err
	}
	defer conn.Close()
	if err := f.createData(); err != nil {
		return r, err
	}
	for range rounds {
		var settling samples // the node is still finishing earlier work
		if err := probe(conn, &settling, *period/4); err != nil {
			return r, err
		}
		r.flooded.errors += settling.errors
		if err := probe(conn, &r.idle, *period); err != nil {
			return r, err
		}
		stop, err := startFlood(f)
		if err != nil {
			return r, err
		}
		err = probe(conn, &r.flooded, *period)
		rate, floodErr := stop()
		if err := cmp.Or(err, floodErr); err != nil {
			return r, err
		}
		r.floodRate += rate / rounds
	}
	return r, nil
}

func startNode(dir string) (*exec.Cmd, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	tokenFile := filepath.Join(dir, "tokens")
	secretFile := filepath.Join(dir, "secret")
	if out, err := exec.Command(*binary, "secret", secretFile).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("generate a secret: %w: %s", err, out)
	}
	if err := os.WriteFile(tokenFile, []byte(tokens), 0o600); err != nil {
		return nil, err
	}
	node := exec.Command(*binary, "--bind", "127.0.0.1", "-p", strconv.Itoa(*port), "-d", filepath.Join(dir, "data"),
		"--token-file", tokenFile, "--secret-file", secretFile)
	return node, node.Start()
}

// awaitNode returns a connection of the quiet application once the node accepts writes.
func awaitNode() (conn *redis.Conn, err error) {
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if conn, err = dial(quietToken); err != nil {
			continue
		}
		if _, err = conn.Do("set", "ready", "1", "ex", "60"); err == nil {
			return conn, nil
		}
		_ = conn.Close()
	}
	return nil, fmt.Errorf("the node did not start: %w", err)
}

func dial(token string) (*redis.Conn, error) {
	tcp, err := net.Dial("tcp", "127.0.0.1:"+strconv.Itoa(*port))
	if err != nil {
		return nil, err
	}
	conn := redis.NewConn(tcp)
	if _, err := conn.Do("auth", token); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// probe sends the requests of the quiet application for the given time.
func probe(conn *redis.Conn, s *samples, length time.Duration) error {
	timed := func(latencies *[]time.Duration, want string, args ...string) error {
		time.Sleep(pause)
		started := time.Now()
		reply, err := conn.Do(args...)
		*latencies = append(*latencies, time.Since(started))
		if err != nil && !isErrorReply(err) {
			return err
		}
		if err != nil || want != "" && string(reply) != want {
			s.errors++
		}
		return nil
	}
	for end := time.Now().Add(length); time.Now().Before(end); {
		key := "key" + strconv.Itoa(len(s.sets)%100)
		value := fmt.Sprintf("%0100d", len(s.sets))
		if err := cmp.Or(timed(&s.sets, "", "set", key, value), timed(&s.gets, value, "get", key)); err != nil {
			return err
		}
	}
	return nil
}

func isErrorReply(err error) bool {
	_, is := errors.AsType[redis.ServerError](err)
	return is
}
