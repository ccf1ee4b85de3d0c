package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/test/support/cluster"
)

// requireJSONEntry fails unless every line of output is a log entry, and one with the given level
// contains text.
func requireJSONEntry(t *testing.T, output, level, text string) {
	t.Helper()
	found := false
	for line := range strings.Lines(output) {
		var entry struct {
			Level   string `json:"@level"`
			Message string `json:"@message"`
			Time    string `json:"@timestamp"`
		}
		if err := json.Unmarshal([]byte(line), &entry); err != nil || entry.Time == "" {
			t.Fatalf("got the line %q, want a JSON log entry", line)
		}
		found = found || entry.Level == level && strings.Contains(entry.Message, text)
	}
	if !found {
		t.Errorf("got no entry with level %s and %q:\n%s", level, text, output)
	}
}

// newSnakesProcess prepares a process that has only the given variables and an empty working directory.
func newSnakesProcess(t *testing.T, env []string, args ...string) *process {
	p := &process{cmd: exec.CommandContext(t.Context(), "snakes", args...), done: make(chan struct{})}
	p.cmd.Dir = t.TempDir()
	p.cmd.Env = append(env, "GORACE="+goRace())
	p.cmd.Stderr = p
	return p
}

func TestJSONLogFormatAppliesToStartupErrors(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		env, args, want string
		code            int
	}{
		{"", "--no-such-flag --log-format json", "no-such-flag", 2},
		{"", "-p many --log-format=json", "many", 2},
		{"", "--log-format json 127.0.0.1:1", "--join", 2},
		{"SNAKES_LOG_FORMAT=json SNAKES_PORT=many", "", "SNAKES_PORT", 2},
		{"SNAKES_LOG_FORMAT=text", "--log-format json --tls-ca-key ca.key", "requires --secret-file", 2},
		{"SNAKES_LOG_FORMAT=json", "-p 0 --bind 127.0.0.1 --log-level error --secret-file missing", "missing", 1},
	} {
		t.Run(c.env+" "+c.args, func(t *testing.T) {
			p := newSnakesProcess(t, strings.Fields(c.env), strings.Fields(c.args)...)
			if err := p.cmd.Run(); p.cmd.ProcessState.ExitCode() != c.code {
				t.Errorf("got %v, want exit code %d", err, c.code)
			}
			requireJSONEntry(t, p.String(), "error", c.want)
		})
	}
}

func TestJSONLogFormatVariableLeavesOtherErrorsAsText(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"get", "demo --nodes 0", "--log-format text --no-such-flag"} {
		p := newSnakesProcess(t, []string{"SNAKES_LOG_FORMAT=json"}, strings.Fields(args)...)
		if err := p.cmd.Run(); err == nil || !strings.HasPrefix(p.String(), "snakes: ") {
			t.Errorf("%s: got %v and %q, want an error as text", args, err, p)
		}
	}
}

func TestJSONLogFormatAppliesToBannerWarningsAndLibraries(t *testing.T) {
	t.Parallel()
	// net/http reports the bytes after this response through the default logger of package log.
	const libraryMessage = "Unsolicited response"
	storage := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\nsurplus")
		_, _ = io.Copy(io.Discard, conn) // until the node closes the connection
	}))
	defer storage.Close()
	p := newSnakesProcess(t, []string{"SNAKES_JION=x", "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=key"},
		"-p", "0", "--log-format", "json", "--insecure", "--backup-to", "s3://bucket/a?region=test&endpoint="+storage.URL)
	cluster.Must(t, p.cmd.Start())
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		if output := p.String(); strings.Contains(output, libraryMessage) && strings.Contains(output, "next node") {
			break
		}
	}
	cluster.Must(t, p.cmd.Process.Kill())
	_ = p.cmd.Wait() // it reports the signal
	requireJSONEntry(t, p.String(), "warn", "SNAKES_JION")
	requireJSONEntry(t, p.String(), "warn", "--insecure has no effect")
	requireJSONEntry(t, p.String(), "info", "next node")
	requireJSONEntry(t, p.String(), "info", libraryMessage)
}

func TestJSONLogFormatAppliesToDroppedLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stderr bytes.Buffer
		p := program{
			args: []string{"--log-format=json"}, getenv: func(string) string { return "" },
			stderr: &stderr, log: new(logBuffer),
		}
		p.bufferStderr(new(cobra.Command))
		p.log.dropped.Add(3)
		p.log.stopWriter()
		synctest.Wait()
		requireJSONEntry(t, stderr.String(), "warn", "dropped 3 log lines")
	})
}
