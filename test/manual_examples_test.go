//go:build e2e

package test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/readme"
)

// readmePorts are those of the pages' commands: the default port and the next ones.
var readmePorts = []int{9000, 9001, 9002, 9003}

// The console blocks of README.md and of each page print what they show; package readme describes
// their format. Each page has its own directory and nodes, and the binary is already in PATH.
//
// All pages use port 9000, so each runs in its own network namespace. Where that is not possible,
// they run one at a time on the ports of the machine.
func TestReadmeCommandsDoWhatItSays(t *testing.T) {
	t.Parallel()
	runPages(t, userPages(t), func(*testing.T, *readme.Options) {})
}

// runPages runs each page as a subtest. configure can change the options of each run.
func runPages(t *testing.T, pages []string, configure func(*testing.T, *readme.Options)) {
	cluster.NeedPrograms(t, "curl")
	for _, page := range pages {
		t.Run(filepath.Base(page), func(t *testing.T) {
			network, err := cluster.NewPrivateNetwork(t)
			if err == nil {
				t.Parallel()
			} else {
				t.Logf("using the ports of this machine: %v", err)
				awaitReadmePorts(t)
			}
			runPage(t, page, network, configure)
		})
	}
}

// pageBlocks returns the blocks to run for a page, and their Markdown. A guide can have a file of the
// same name in testdata/guides, which starts its nodes and runs the commands that it only names.
// The guide's own blocks run at the marker in that file, or else before it.
func pageBlocks(t *testing.T, page string) (blocks []readme.Block, text string) {
	parts := []string{readFile(t, page)}
	if hidden, err := os.ReadFile(filepath.Join(hiddenFiles, filepath.Base(page))); err == nil {
		before, after := splitHiddenFile(string(hidden))
		padding := strings.Repeat("\n", strings.Count(before, "\n")) // keeps the line numbers in errors
		parts = []string{before, parts[0], padding + after}
	}
	for _, part := range parts {
		parsed, err := readme.Parse(part)
		must(t, err)
		blocks = append(blocks, parsed...)
	}
	return blocks, strings.Join(parts, "")
}

func runPage(t *testing.T, page string, network cluster.PrivateNetwork, configure func(*testing.T, *readme.Options)) {
	blocks, text := pageBlocks(t, page)
	for _, program := range []string{"python3", "redis-cli", "valkey-server"} {
		if strings.Contains(text, "$ "+program+" ") {
			cluster.NeedPrograms(t, program)
		}
	}
	binary, dir := cluster.Binary(t), t.TempDir()
	// The client only polls for readiness, so it need not verify certificates.
	nodes := &pageNodes{client: &http.Client{Transport: &http.Transport{
		DialContext: network.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}}
	options := readme.Options{
		Env:  []string{"TMPDIR=" + dir}, // snakes demo is killed at the end, and leaves its data there
		Dir:  dir,
		Path: filepath.Dir(binary),
		Rewrite: func(command string) string {
			return strings.ReplaceAll(runInstalled(command), "go install ./cmd/snakes", "command -v snakes > /dev/null")
		},
		AwaitReady: nodes.awaitReady, Patience: time.Minute,
		Logf: t.Logf,
	}
	configure(t, &options)
	nodes.env = strings.Join(options.Env, " ")
	err := network.Do(func() error { return readme.Run(t.Context(), blocks, options) })
	if errors.Is(err, readme.ErrNoShell) {
		cluster.SkipMissing(t, "the pages' commands need bash")
	}
	must(t, err)
}

// awaitReadmePorts waits until no other program, such as the test of another package, uses the
// ports.
func awaitReadmePorts(t *testing.T) {
	t.Helper()
	for start := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		var err error
		for _, port := range readmePorts {
			err = errors.Join(err, cluster.CheckPort(port))
		}
		if err == nil {
			return
		}
		if time.Since(start) > time.Minute {
			cluster.SkipMissing(t, "the pages' commands need ports 9000 to 9003, and one is taken by another program: %v", err)
		}
	}
}

// pageNodes are the nodes that the commands of one page start.
type pageNodes struct {
	client *http.Client
	env    string // the variables of all commands
}

// awaitReady waits until the nodes that a command starts are ready and all others know that,
// because a reader takes longer to paste the next command. It returns immediately for other
// commands.
func (p *pageNodes) awaitReady(ctx context.Context, command string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	scheme := "http"
	if strings.Contains(command, "--tls-") || strings.Contains(p.env, "SNAKES_TLS_") {
		scheme = "https"
	}
	started := portsOf(command)
	if len(started) == 0 {
		return nil
	}
	for {
		var missing error
		for _, port := range started {
			if _, err := p.get(ctx, scheme, port, "/-/ready"); err != nil {
				missing = errors.Join(missing, fmt.Errorf("the node at port %d is not ready: %w", port, err))
			}
		}
		if strings.Contains(command, " demo --atomic-db") { // a reader waits for its message, which follows the creation
			missing = errors.Join(missing, p.checkDatabases(ctx, scheme, started))
		}
		for _, port := range readmePorts {
			missing = errors.Join(missing, p.checkNewcomers(ctx, scheme, port))
		}
		if missing == nil || ctx.Err() != nil {
			return missing
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// checkDatabases returns an error if a node lacks a database of its --atomic-db.
func (p *pageNodes) checkDatabases(ctx context.Context, scheme string, ports []int) error {
	for _, port := range ports {
		body, err := p.get(ctx, scheme, port, "/-/members")
		if err != nil {
			return err
		}
		if strings.Contains(string(body), `"missing_databases"`) {
			return fmt.Errorf("the node at port %d lacks databases: %s", port, body)
		}
	}
	return nil
}

// checkNewcomers returns an error if the node at port knows members that do not count yet.
func (p *pageNodes) checkNewcomers(ctx context.Context, scheme string, port int) error {
	body, err := p.get(ctx, scheme, port, "/-/members")
	if err != nil {
		return nil // nothing is listening, or the node requires a token
	}
	var view struct {
		Members []struct {
			Name, State string
			Synced      bool
		}
	}
	if err := json.Unmarshal(body, &view); err != nil {
		return err
	}
	for _, m := range view.Members {
		if m.State == "joining" || m.State == "syncing" || m.State == "alive" && !m.Synced {
			return fmt.Errorf("to the node at port %d, %s is %s and has not caught up", port, m.Name, m.State)
		}
	}
	return nil
}

// get returns the response of the node at a port of loopback, and an error unless it is 200.
func (p *pageNodes) get(ctx context.Context, scheme string, port int, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("%s://127.0.0.1:%d%s", scheme, port, path), nil)
	if err != nil {
		return nil, err
	}
	if strings.Contains(p.env, "SNAKES_TOKEN_FILE=") {
		req.Header.Set("Authorization", "Bearer "+recommendedToken)
	}
	answer, err := p.client.Do(req)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", path, answer.Status)
	}
	return body, errors.Join(err, answer.Body.Close())
}

// runInstalled rewrites a command line to use the binary that the test has built, so that go does
// not build it again.
func runInstalled(command string) string {
	return strings.ReplaceAll(command, "go run ./cmd/snakes", "snakes")
}

// portsOf returns the ports of the nodes that a command line starts: the one after -p, or one for
// each node of snakes demo.
func portsOf(command string) []int {
	words := strings.Fields(runInstalled(command))
	for len(words) > 0 && strings.Contains(words[0], "=") { // environment
		words = words[1:]
	}
	if len(words) == 0 || filepath.Base(words[0]) != "snakes" {
		return nil
	}
	port, nodes := 9000, 1
	if len(words) > 1 && words[1] == "demo" {
		nodes = 3
	}
	for i, word := range words {
		name, value, inline := strings.Cut(word, "=")
		if !inline && i+1 < len(words) {
			value = words[i+1]
		}
		number, err := strconv.Atoi(value)
		if err != nil {
			continue
		}
		switch name {
		case "-p", "--port":
			port = number
		case "--nodes":
			nodes = number
		}
	}
	var ports []int
	for i := range nodes {
		ports = append(ports, port+i)
	}
	return ports
}

func TestPortsOfReadmeCommands(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"snakes": "[9000]",
		"snakes -p 9001 -d data2 --join 127.0.0.1:9000": "[9001]",
		"SNAKES_X=1 ./snakes --port=9002":               "[9002]",
		"snakes demo":                                   "[9000 9001 9002]",
		"snakes demo --nodes 2":                         "[9000 9001]",
		"curl -N http://localhost:9000/-/watch":         "[]",
	} {
		if got := fmt.Sprint(portsOf(command)); got != want {
			t.Errorf("%s: got ports %s, want %s", command, got, want)
		}
	}
}
