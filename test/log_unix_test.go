//go:build e2e && unix

package test

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// logging is a node that logs to a pipe and has no terminal.
type logging struct {
	*exec.Cmd
	log   *os.File
	url   string
	ended chan error
}

func startLogging(t *testing.T) *logging {
	t.Helper()
	log, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	n := &logging{Cmd: exec.Command(cluster.Binary(t), "-p", "0", "-d", t.TempDir()), log: log, ended: make(chan error, 1)}
	n.Stderr = in
	n.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { n.ended <- n.Wait() }()
	t.Cleanup(func() {
		_ = n.Process.Kill() // it may have exited
		log.Close()
	})
	lines := bufio.NewScanner(log)
	for lines.Scan() {
		if found := regexp.MustCompile(`members +(http://[^/]+)/`).FindStringSubmatch(lines.Text()); found != nil {
			n.url = found[1]
			return n
		}
	}
	t.Fatalf("the node does not say where it listens: %v", lines.Err())
	return nil
}

// request returns the response to a request, or "" after a timeout.
func (n *logging) request(method, path, body string) string {
	request, err := http.NewRequest(method, n.url+path, strings.NewReader(body))
	if err != nil {
		return ""
	}
	answer, err := (&http.Client{Timeout: 5 * time.Second}).Do(request)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body) // the caller notices a truncated body
	return string(text)
}

func TestNodeOutlivesWhateverReadsItsLog(t *testing.T) {
	for name, leave := range map[string]func(n *logging) error{
		"the reader ends":  func(n *logging) error { return n.log.Close() },
		"the reader hangs": func(*logging) error { return nil },
		"the log is rotated by SIGHUP": func(n *logging) error {
			n.log.Close() // as the one of before
			return n.Process.Signal(syscall.SIGHUP)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startLogging(t)
			if err := leave(n); err != nil {
				t.Fatal(err)
			}
			n.request("PUT", "/-/log-level", "trace")
			cluster.Await(t, time.Minute, "lines to be dropped and counted", func() error {
				for range 100 {
					if n.request("GET", "/"+strings.Repeat("nothing", 30), "") == "" {
						return errors.New("it does not answer")
					}
				}
				if metrics := n.request("GET", "/-/metrics", ""); !regexp.MustCompile(`(?m)^snakes_log_dropped_lines_total [1-9]`).MatchString(metrics) {
					return errors.New("none yet")
				}
				return nil
			})
			if got := n.request("GET", "/-/healthy", ""); got != "healthy\n" {
				t.Errorf("got %q, want that it is healthy", got)
			}
			if err := n.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			select {
			case err := <-n.ended:
				if err != nil {
					t.Errorf("it ended with %v, want no error", err)
				}
			case <-time.After(20 * time.Second):
				t.Error("it does not end")
			}
		})
	}
}
