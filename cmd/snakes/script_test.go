package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"go.uber.org/goleak"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/cluster"
)

func TestMain(m *testing.M) {
	testscript.Main(withoutLeaks{m}, map[string]func(){"snakes": main})
}

// withoutLeaks fails the tests if they leave goroutines behind.
type withoutLeaks struct{ *testing.M }

func (m withoutLeaks) Run() int {
	// Child processes must receive SIGHUP even if the tests run under nohup. A child inherits an
	// ignored signal, but not a handled one.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	_ = flag.Set("test.parallel", "8") // scripts wait most of the time; a flag on the command line overrides this
	code := m.M.Run()
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// patience is the timeout for a script's wait on a background process.
const patience = 30 * time.Second

// isE2EScript reports whether only the e2e tier runs a script. Each command of a script starts a process, so the
// default tier omits most scripts with many commands, and those that generate load.
func isE2EScript(name string) bool {
	return slices.Contains([]string{
		"authority", "backupchoice", "backupdatabases", "backupdestinations", "bench", "check", "dbdamage", "dbzero",
		"environment", "import", "importprefix", "redisdir", "restorelocks", "restorelost", "restoreone", "rotation",
		"secret", "servers", "storedtokens", "tokenchanges", "typed", "unreachable", "usage",
	}, name)
}

func TestScripts(t *testing.T) {
	runScripts(t, func(name string) bool { return !isE2EScript(name) })
}

// runScripts runs the selected scripts in testdata.
//
// The scripts share two nodes. SNAKES_SERVER is a single-node cluster, and JOINING has a seed that
// never responds. They can use these additional commands:
//
// exits CODE snakes ARG...: like exec, but expects the given exit code.
//
// start NAME PATTERN [VARIABLE=VALUE]... ARG...: starts snakes in the background, and waits until its
// output matches PATTERN. Named groups become variables of the script.
//
// signal NAME SIGNAL CODE: sends TERM, INT or HUP, and waits for the exit code. The process's output
// becomes stderr.
//
// shows NAME PATTERN: waits until the process's whole output matches PATTERN.
//
// reload NAME PATTERN: sends HUP, and waits for new output that matches PATTERN.
//
// await NAME CODE: waits for the process to exit. Its output becomes stderr.
//
// rmdir DIRECTORY: removes an empty directory.
func runScripts(t *testing.T, isSelected func(name string) bool) {
	files, err := filepath.Glob(filepath.Join("testdata", "*.txtar"))
	cluster.Must(t, err)
	files = slices.DeleteFunc(files, func(file string) bool {
		return !isSelected(strings.TrimSuffix(filepath.Base(file), ".txtar"))
	})
	serverURL := startNode(t, node.Config{Data: filepath.Join(t.TempDir(), "one"), Name: "one"})
	joining := startNode(t, node.Config{Data: filepath.Join(t.TempDir(), "two"), Name: "two", Join: []string{"127.0.0.1:1"}})
	testscript.Run(t, testscript.Params{
		Files:               files,
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("SNAKES_SERVER", serverURL)
			env.Setenv("ADDRESS", strings.TrimPrefix(serverURL, "http://"))
			env.Setenv("JOINING", joining)
			env.Setenv("GORACE", goRace())
			env.Values[backgroundKey] = make(background)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits": exits, "start": start, "signal": sendSignal, "await": awaitEnd, "reload": reload, "shows": shows,
			"rmdir": func(ts *testscript.TestScript, _ bool, args []string) { ts.Check(os.Remove(ts.MkAbs(args[0]))) },
		},
	})
}

// startNode runs a node on a free port until the end of the test, and returns its URL.
func startNode(t *testing.T, cfg node.Config) string {
	t.Helper()
	cfg.Version = "test"
	n, err := node.Open(cfg)
	cluster.Must(t, err)
	ctx, end := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		end()
		if err := <-done; err != nil {
			t.Errorf("run %s: %v", n.Name(), err)
		}
	})
	return "http://" + n.Address()
}

func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE PROGRAM ARG...")
	}
	got := 0
	err := ts.Exec(args[1], args[2:]...)
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		got = e.ExitCode()
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if want := number(ts, args[0]); got != want {
		ts.Fatalf("got exit code %d, want %d", got, want)
	}
}

// goRace returns a setting that removes the race detector's one-second delay at exit.
func goRace() string { return strings.TrimSpace(os.Getenv("GORACE") + " atexit_sleep_ms=0") }

// background has the processes that a script has started, by name.
type background map[string]*process

const backgroundKey = "background"

type process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process exits

	mu     sync.Mutex // guards output
	output bytes.Buffer
}

func (p *process) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.output.Write(b)
}

func (p *process) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.output.String()
}

func start(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: start NAME PATTERN [VARIABLE=VALUE]... ARG...")
	}
	name, pattern, args := args[0], regexp.MustCompile(args[1]), args[2:]
	var env []string
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "SNAKES_") {
			env = append(env, variable)
		}
	}
	env = append(env, "GORACE="+goRace())
	for len(args) > 0 && strings.Contains(args[0], "=") {
		env, args = append(env, args[0]), args[1:]
	}
	p := &process{cmd: exec.Command("snakes", args...), done: make(chan struct{})}
	p.cmd.Dir, p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = ts.MkAbs("."), env, p, p
	ts.Check(p.cmd.Start())
	go func() {
		_ = p.cmd.Wait() // the exit code is checked instead
		close(p.done)
	}()
	ts.Defer(func() {
		_ = p.cmd.Process.Kill() // it may have exited already
		<-p.done
	})
	ts.Value(backgroundKey).(background)[name] = p
	groups := p.awaitOutput(ts, name, pattern, 0)
	for i, variable := range pattern.SubexpNames() {
		if variable != "" {
			ts.Setenv(variable, groups[i])
		}
	}
}

// awaitOutput waits until the output from an offset on matches pattern, and returns the groups.
func (p *process) awaitOutput(ts *testscript.TestScript, name string, pattern *regexp.Regexp, offset int) []string {
	for deadline := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		ended := false
		select {
		case <-p.done:
			ended = true
		default:
		}
		if groups := pattern.FindStringSubmatch(p.String()[offset:]); groups != nil {
			return groups
		}
		if ended || time.Now().After(deadline) {
			ts.Fatalf("%s has not printed %q (ended: %t): %s", name, pattern, ended, p)
		}
	}
}

// processOf returns the background process with a name.
func processOf(ts *testscript.TestScript, name string) *process {
	p := ts.Value(backgroundKey).(background)[name]
	if p == nil {
		ts.Fatalf("there is no %s", name)
	}
	return p
}

func sendSignal(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: signal NAME SIGNAL CODE")
	}
	p := processOf(ts, args[0])
	signals := map[string]os.Signal{"TERM": syscall.SIGTERM, "INT": os.Interrupt, "HUP": syscall.SIGHUP}
	ts.Check(p.cmd.Process.Signal(signals[args[1]]))
	p.await(ts, args[0], number(ts, args[2]))
}

func awaitEnd(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: await NAME CODE")
	}
	p := processOf(ts, args[0])
	p.await(ts, args[0], number(ts, args[1]))
}

func (p *process) await(ts *testscript.TestScript, name string, code int) {
	select {
	case <-p.done:
	case <-time.After(patience):
		ts.Fatalf("%s has not ended: %s", name, p)
	}
	fmt.Fprint(ts.Stderr(), p)
	if got := p.cmd.ProcessState.ExitCode(); got != code {
		ts.Fatalf("got exit code %d, want %d: %s", got, code, p)
	}
}

func shows(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: shows NAME PATTERN")
	}
	processOf(ts, args[0]).awaitOutput(ts, args[0], regexp.MustCompile(args[1]), 0)
}

func reload(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: reload NAME PATTERN")
	}
	p := processOf(ts, args[0])
	before := len(p.String())
	ts.Check(p.cmd.Process.Signal(syscall.SIGHUP))
	p.awaitOutput(ts, args[0], regexp.MustCompile(args[1]), before)
}

func number(ts *testscript.TestScript, text string) int {
	n, err := strconv.Atoi(text)
	ts.Check(err)
	return n
}
