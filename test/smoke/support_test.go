//go:build e2e || system

package smoke

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/readme"
	"github.com/protocol7/snakes/test/support/resptest"
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

// patience allows for an emulator on a busy machine.
const patience = 2 * time.Minute

// afterCrash follows the quick start while its second node is down, and afterRestart once that node has restarted.
const (
	afterCrash = `
<!-- readme: eventually -->
` + "```console" + `
$ curl "http://localhost:9000/-/members?format=text"
cluster snakes: 3 members, 2 alive, quorum 2, writable...
...
$ redis-cli -p 9002 set foo missed
OK
$ curl http://localhost:9000/greeting
hello
` + "```"
	afterRestart = `
<!-- readme: eventually -->
` + "```console" + `
$ snakes status --wait ready
OK ...
...
$ curl http://localhost:9001/greeting?r=1
hello
$ curl http://localhost:9001/0/foo?r=all
missed
` + "```"
)

// terminal runs the commands of README without a shell, on free ports instead of 9000 to 9002.
type terminal struct {
	t       *testing.T
	program []string // the command line that stands for snakes
	dir     string
	ports   *strings.Replacer
	nodes   []*exec.Cmd
}

// runQuickStart runs the quick start, kills the second node and starts it again.
func runQuickStart(t *testing.T, program ...string) {
	var free []string
	for range 3 {
		_, port, _ := strings.Cut(cluster.FreeAddress(t), ":")
		free = append(free, port)
	}
	slices.Sort(free) // README lists the members by name
	term := &terminal{
		t: t, program: program, dir: t.TempDir(),
		ports: strings.NewReplacer("9000", free[0], "9001", free[1], "9002", free[2]),
	}
	text, err := os.ReadFile("../../README.md")
	cluster.Must(t, err)
	quickStart, _, found := strings.Cut(string(text), "<!-- readme: fresh")
	term.runBlocks(quickStart)
	if !found || len(term.nodes) != 3 {
		t.Fatalf("the quick start has started %d nodes before its first fresh block, want 3", len(term.nodes))
	}
	crashed := term.nodes[1]
	cluster.Must(t, crashed.Process.Kill())
	_ = crashed.Wait() // it was killed
	term.runBlocks(afterCrash)
	term.startNode(crashed.Args[len(program):])
	term.runBlocks(afterRestart)
}

// word matches an argument as a shell would split it, for the quotes that README uses.
var word = regexp.MustCompile(`'([^']*)'|"([^"]*)"|(\S+)`)

func (term *terminal) runBlocks(markdown string) {
	blocks, err := readme.Parse(strings.ReplaceAll(term.ports.Replace(markdown), "\r", ""))
	cluster.Must(term.t, err)
	for _, block := range blocks {
		for _, c := range block.Commands {
			var args []string
			for _, match := range word.FindAllStringSubmatch(c.Text, -1) {
				args = append(args, match[1]+match[2]+match[3])
			}
			switch {
			case args[0] == "go": // the caller has provided the binary
			case block.Mode == readme.Background:
				term.startNode(args[1:])
			case block.Mode == readme.Eventually:
				cluster.Await(term.t, patience, c.Text, func() error { return term.check(c, args) })
			default:
				cluster.Must(term.t, term.check(c, args))
			}
		}
	}
}

// check runs a command and compares its output. It ignores spaces, because the ports change the widths of columns.
func (term *terminal) check(c readme.Command, args []string) error {
	output, err := term.run(args[0], args[1:])
	shown := strings.Split(strings.ReplaceAll(strings.Join(c.Output, "\n"), " ", ""), "\n")
	if err != nil || !readme.MatchesOutput(strings.ReplaceAll(output, " ", ""), shown[:len(c.Output)]) {
		return fmt.Errorf("%s: got %q and the error %v, want %q", c.Text, output, err, c.Output)
	}
	return nil
}

func (term *terminal) run(name string, args []string) (string, error) {
	switch name {
	case "snakes":
		output, err := term.command(args).CombinedOutput()
		return string(output), err
	case "curl":
		return curl(args)
	case "redis-cli":
		return redisCLI(args)
	}
	return "", fmt.Errorf("the smoke test cannot run %s", name)
}

// command returns a snakes command whose default port is that of the first node.
func (term *terminal) command(args []string) *exec.Cmd {
	cmd := exec.Command(term.program[0], slices.Concat(term.program[1:], args)...)
	cmd.Dir = term.dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SNAKES_") })
	cmd.Env = append(cmd.Env, term.ports.Replace("SNAKES_PORT=9000"), term.ports.Replace("SNAKES_SERVER=localhost:9000"))
	return cmd
}

func (term *terminal) startNode(args []string) {
	cmd := term.command(args)
	var log strings.Builder
	cmd.Stdout = &log
	cmd.Stderr = &log
	cluster.Must(term.t, cmd.Start())
	term.nodes = append(term.nodes, cmd)
	term.t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have been killed before
		_ = cmd.Wait()
		if term.t.Failed() {
			term.t.Logf("log of snakes %s:\n%s", strings.Join(args, " "), &log)
		}
	})
}

// curl supports the arguments [-X METHOD] [-d BODY] URL. It fails if the status reports an error.
func curl(args []string) (string, error) {
	options := map[string]string{"-X": http.MethodGet}
	if slices.Contains(args, "-d") {
		options["-X"] = http.MethodPost
	}
	for ; len(args) > 2; args = args[2:] {
		options[args[0]] = args[1]
	}
	request, err := http.NewRequest(options["-X"], args[0], strings.NewReader(options["-d"]))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := (&http.Client{Timeout: patience}).Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("status %d", response.StatusCode)
	}
	return string(body), err
}

// redisCLI supports the arguments -p PORT COMMAND.
func redisCLI(args []string) (string, error) {
	conn, err := net.Dial("tcp", "127.0.0.1:"+args[1])
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience)) // the connection is open
	if _, err := io.WriteString(conn, strings.Join(args[2:], " ")+"\r\n"); err != nil {
		return "", err
	}
	reply, err := resptest.Read(bufio.NewReader(conn))
	return reply.Text, err
}
