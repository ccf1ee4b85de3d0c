package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/test/support/cluster"
)

// result is the exit code and the output of one run in this process.
type result struct {
	code           int
	stdout, stderr string
}

// runHere runs the command in this process, with an empty environment.
func runHere(ctx context.Context, stdin io.Reader, args ...string) result {
	var stdout, stderr bytes.Buffer
	p := program{args: args, getenv: func(string) string { return "" }, stdin: stdin, stdout: &stdout, stderr: &stderr}
	code := p.run(ctx)
	return result{code, stdout.String(), stderr.String()}
}

// fake starts a server that sets the node header and calls h for each request. It returns the
// server's URL.
func fake(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Snakes-Node", "a")
		h(w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestExitCodesTellErrorsApart(t *testing.T) {
	for _, test := range []struct {
		status int
		code   string
		want   int
	}{
		{400, "bad-key", 2},
		{400, "bad-parameter", 2},
		{400, "bad-header", 2},
		{401, "unauthorized", 1},
		{404, "not-found", 3},
		{408, "timeout", 1},
		{412, "precondition-failed", 6},
		{413, "too-large", 1},
		{500, "internal", 1},
		{503, "quorum", 4},
		{503, "not-ready", 4},
		{503, "overloaded", 4},
		{507, "disk-full", 1},
	} {
		body := fmt.Sprintf(`{"type":"urn:snakes:error:%s","title":"Title","detail":"Do this.","node":"a","request_id":"r1"}`+"\n", test.code)
		url := fake(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(test.status)
			fmt.Fprint(w, body)
		})
		for _, command := range [][]string{{"get", "foo"}, {"put", "foo", "bar"}, {"delete", "foo"}, {"members"}, {"inspect", "foo"}} {
			got := runHere(t.Context(), nil, append(command, "--server", url)...)
			if got.code != test.want || got.stdout != "" || !strings.Contains(got.stderr, "Do this. (node a, request r1)") {
				t.Errorf("%s answered with %s: got %+v, want exit code %d and the detail", command[0], test.code, got, test.want)
			}
			got = runHere(t.Context(), nil, append(command, "--server", url, "-o", "json")...)
			if got.code != test.want || got.stdout != "" || got.stderr != body {
				t.Errorf("%s -o json answered with %s: got %+v, want exit code %d and the answer", command[0], test.code, got, test.want)
			}
		}
	}
}

func TestAnswersOfAnotherServerAreNoKeysAndNoValues(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(s.Close)
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "<html>") }))
	t.Cleanup(page.Close)
	for _, url := range []string{s.URL, page.URL} {
		for _, output := range []string{"table", "json"} {
			got := runHere(t.Context(), nil, "get", "foo", "-o", output, "--server", url)
			if got.code != 1 || got.stdout != "" || !strings.Contains(got.stderr, "not from a snakes node") {
				t.Errorf("get -o %s: got %+v, want exit code 1 and a word on who answers", output, got)
			}
		}
	}
}

func TestGetWritesExactlyTheBytes(t *testing.T) {
	want := "\x00\xff\r\n no newline"
	url := fake(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, want) })
	if got := runHere(t.Context(), nil, "get", "foo", "--server", url); got != (result{stdout: want}) {
		t.Errorf("got %+v, want %q on standard output alone", got, want)
	}
}

func TestWriteTellsOfMembersThatHadNoPart(t *testing.T) {
	url := fake(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Snakes-Acks", "2/3; missing=node-c")
		w.WriteHeader(map[string]int{http.MethodPut: http.StatusCreated, http.MethodDelete: http.StatusNoContent}[r.Method])
	})
	for _, command := range [][]string{{"put", "foo", "bar"}, {"delete", "foo"}} {
		got := runHere(t.Context(), nil, append(command, "--server", url)...)
		if got != (result{stderr: "acknowledged by 2 of 3 members; missing: node-c\n"}) {
			t.Errorf("%s: got %+v, want success and a word on node-c", command[0], got)
		}
	}
}

func TestNothingIsSentOfInputThatFails(t *testing.T) {
	url := fake(t, func(w http.ResponseWriter, r *http.Request) { t.Errorf("got request %s %s", r.Method, r.URL) })
	half := io.MultiReader(strings.NewReader("half"), iotest.ErrReader(io.ErrClosedPipe))
	got := runHere(t.Context(), half, "put", "foo", "--server", url)
	if got.code != 1 || !strings.Contains(got.stderr, "read standard input") {
		t.Errorf("got %+v, want exit code 1 and what failed", got)
	}
}

func TestInputIsBounded(t *testing.T) {
	for size, ok := range map[int]bool{9: true, 10: true, 11: false} {
		data, err := readInput(t.Context(), strings.NewReader(strings.Repeat("x", size)), "standard input", 10)
		if ok != (err == nil) || ok && len(data) != size {
			t.Errorf("%d bytes with a limit of 10: got %d bytes, error %v", size, len(data), err)
		}
	}
}

func TestInterruptEndsWhateverAClientWaitsFor(t *testing.T) {
	asked, release := make(chan struct{}, 1), make(chan struct{})
	url := fake(t, func(http.ResponseWriter, *http.Request) { asked <- struct{}{}; <-release })
	t.Cleanup(func() { close(release) })
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-asked; cancel() }()
	if got := runHere(ctx, nil, "get", "foo", "--server", url); got != (result{130, "", "snakes: interrupted\n"}) {
		t.Errorf("interrupted while it waits for the answer: got %+v, want exit code 130", got)
	}

	in, writer := io.Pipe()
	t.Cleanup(func() { _ = writer.Close() }) // unblocks the read; always returns nil
	ctx, cancel = context.WithCancel(t.Context())
	go func() {
		_, _ = io.WriteString(writer, "x") // returns once the command reads
		cancel()
	}()
	if got := runHere(ctx, in, "put", "foo", "--server", url); got != (result{130, "", "snakes: interrupted\n"}) {
		t.Errorf("interrupted while it reads its input: got %+v, want exit code 130", got)
	}
}

// A number with leading zeros is not octal.
func TestNumbersAreDecimal(t *testing.T) {
	for given, want := range map[string]string{"010": "10", "10": "10", "0xa": "10", "00000000000000000000009": "9"} {
		url := fake(t, func(w http.ResponseWriter, r *http.Request) {
			if got := r.URL.Query().Get("limit"); got != want {
				t.Errorf("--limit %s: asked for %s keys, want %s", given, got, want)
			}
			fmt.Fprint(w, "{}")
		})
		if got := runHere(t.Context(), nil, "keys", "--limit", given, "--server", url); got.code != 0 {
			t.Errorf("--limit %s: got %+v", given, got)
		}
	}
}

// The most privileged token in the file is sent, regardless of preceding lines and the file's encoding.
func TestTheTokenOfAFileIsShown(t *testing.T) {
	const token = "#Wc5yDpYxSbcX8eA9rXcw3q1GZbYV0kq" // which looks like a comment
	url := fake(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("Authorization")) })
	path := filepath.Join(t.TempDir(), "token")
	for name, text := range map[string]string{
		"a token": token, "a line of a node's file": "read other-token-of-some-length\nadmin " + token + "\n",
		"a comment above it": "# for the dashboard\n" + token + "\n", "a byte-order mark": "\uFEFF" + token + "\r\n",
		"UTF-16": "\xff\xfe" + strings.Join(strings.Split(token, ""), "\x00") + "\x00\r\x00\n\x00",
	} {
		cluster.Must(t, os.WriteFile(path, []byte(text), 0o600))
		if got := runHere(t.Context(), nil, "get", "foo", "--server", url, "--token-file", path); got != (result{stdout: "Bearer " + token}) {
			t.Errorf("%s: got %+v, want the token shown", name, got)
		}
	}
}

func TestCertificateFilesWithMixedEncodingsAreRejected(t *testing.T) {
	url := fake(t, func(http.ResponseWriter, *http.Request) {})
	source := strings.Replace(url, "http:", "rediss:", 1)
	private, public, err := certs.GenerateAuthority()
	cluster.Must(t, err)
	appended := strings.Join(strings.Split(string(public), ""), "\x00") + "\x00" // in UTF-16
	path := filepath.Join(t.TempDir(), "chain.pem")
	cluster.Must(t, os.WriteFile(path, append(private, appended...), 0o600))
	for _, args := range [][]string{
		{"get", "foo", "--cacert", path},
		{"import", source, "--source-cacert", path},
		{"import", source, "--source-cert", path},
	} {
		got := runHere(t.Context(), nil, append(args, "--server", url)...)
		if got.code == 0 || !strings.Contains(got.stderr, "mixes encodings") || !strings.Contains(got.stderr, path) {
			t.Errorf("%v: got %+v, want the path and the cause", args, got)
		}
	}
}

func TestAServerMayHaveAPath(t *testing.T) {
	url := fake(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.Path) })
	if got := runHere(t.Context(), nil, "get", "foo", "--server", url+"/snakes/"); got != (result{stdout: "/snakes/foo"}) {
		t.Errorf("got %+v, want the path of the server before that of the key", got)
	}
}

func TestTimeoutIsNoAnswer(t *testing.T) {
	release := make(chan struct{})
	url := fake(t, func(http.ResponseWriter, *http.Request) { <-release })
	t.Cleanup(func() { close(release) })
	got := runHere(t.Context(), nil, "get", "foo", "--server", url, "--timeout", "20ms")
	if want := fmt.Sprintf("snakes: get \"foo\": no server responded: %s: no response within --timeout 20ms\n", url); got != (result{5, "", want}) {
		t.Errorf("got %+v, want exit code 5 and %q", got, want)
	}
	got = runHere(t.Context(), nil, "events", "--server", url, "--timeout", "20ms")
	if want := fmt.Sprintf("snakes: events: no server responded: %s: no response within --timeout 20ms\n", url); got != (result{5, "", want}) {
		t.Errorf("events: got %+v, want exit code 5 and %q", got, want)
	}
}

func TestWriteWithoutAnAnswerMayHaveBeenDone(t *testing.T) {
	release := make(chan struct{})
	silent := fake(t, func(http.ResponseWriter, *http.Request) { <-release })
	t.Cleanup(func() { close(release) })
	for _, test := range []struct {
		args []string
		url  string
		done bool
	}{
		{[]string{"put", "foo", "bar"}, silent, true},
		{[]string{"delete", "foo"}, silent, true},
		{[]string{"put", "foo", "bar"}, "http://127.0.0.1:1", false},
		{[]string{"put", "foo", "bar"}, silent + ",http://127.0.0.1:1", true},
		{[]string{"get", "foo"}, silent, false},
	} {
		got := runHere(t.Context(), nil, append(test.args, "--server", test.url, "--timeout", "50ms")...)
		if got.code != 5 || strings.Contains(got.stderr, "may have been executed") != test.done {
			t.Errorf("%v at %s: got %+v, want exit code 5 and that it may have been done: %v", test.args, test.url, got, test.done)
		}
	}
}

func TestTimeoutOfZeroWaitsForTheAnswer(t *testing.T) {
	url := fake(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "bar") })
	if got := runHere(t.Context(), nil, "get", "foo", "--server", url, "--timeout", "0"); got != (result{stdout: "bar"}) {
		t.Errorf("got %+v, want the value", got)
	}
}

func TestOutputThatFailsIsAnError(t *testing.T) {
	url := fake(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "bar") })
	var stderr bytes.Buffer
	p := program{
		args: []string{"get", "foo", "--server", url}, getenv: func(string) string { return "" },
		stdout: failingWriter{}, stderr: &stderr,
	}
	if code := p.run(t.Context()); code != 1 || !strings.Contains(stderr.String(), "write to standard output") {
		t.Errorf("got exit code %d, %q; want 1 and what failed", code, stderr.String())
	}
}

type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { return 0, io.ErrShortWrite }

func TestDemoTakesFreePortsWhenOneIsTaken(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	cluster.Must(t, err)
	defer l.Close()
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	t.Setenv("TMP", tmp) // where TMPDIR has no effect

	// The second port is the one that is taken.
	first := l.Addr().(*net.TCPAddr).Port - 1
	ctx, cancel := context.WithCancel(t.Context())
	stdout := &trigger{word: "Try", f: cancel}
	var stderr bytes.Buffer
	p := program{
		args:   []string{"demo", "--nodes", "2", "--port", strconv.Itoa(first), "--log-level", "error"},
		getenv: func(string) string { return "" }, stdout: stdout, stderr: &stderr,
	}
	if code := p.run(ctx); code != 0 {
		t.Errorf("got exit code %d, %s", code, stderr.String())
	}
	if !strings.HasPrefix(stderr.String(), "Using free ports: ") {
		t.Errorf("got %q, want it to say that it uses free ports", stderr.String())
	}
	if text := stdout.String(); !strings.HasPrefix(text, "2 nodes are running") || strings.Contains(text, fmt.Sprintf(":%d", first)) {
		t.Errorf("got %q, want two nodes on other ports", text)
	}
	left, err := os.ReadDir(tmp)
	if err != nil || len(left) > 0 {
		t.Errorf("got %v, %v left in the temporary directory, want nothing", left, err)
	}
}

// trigger calls f when word is written for the first time.
type trigger struct {
	bytes.Buffer
	word string
	f    func()
	done atomic.Bool
}

func (w *trigger) Write(b []byte) (int, error) {
	if strings.Contains(string(b), w.word) && w.done.CompareAndSwap(false, true) {
		w.f()
	}
	return w.Buffer.Write(b)
}

func TestDemoThatIsInterruptedAtItsStartLeavesNothing(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	t.Setenv("TMP", tmp)
	for _, after := range []time.Duration{0, 5 * time.Millisecond, 50 * time.Millisecond} {
		ctx, cancel := context.WithTimeout(t.Context(), after)
		got := runHere(ctx, nil, "demo", "--port", "0")
		cancel()
		left, err := os.ReadDir(tmp)
		if got.code != 0 || err != nil || len(left) > 0 {
			t.Errorf("interrupted after %v: got %+v and %v, %v left; want nothing", after, got, left, err)
		}
	}
}

func TestAnUnknownCertificateLeadsToTheFlagForIt(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	if got := runHere(t.Context(), nil, "get", "foo", "--server", server.URL); got.code != 5 || !strings.HasSuffix(got.stderr, "--cacert FILE.\n") {
		t.Errorf("got %+v", got)
	}
}

func TestANodeThatCannotBeginWithItsDataSaysWhatToDo(t *testing.T) {
	dir := t.TempDir()
	store, err := disk.Open(disk.Config{Dir: dir})
	cluster.Must(t, err)
	if got := runHere(t.Context(), nil, "-p", "0", "-d", dir); got.code != 1 || !strings.Contains(got.stderr, "\nTo run another node on this machine, ") {
		t.Errorf("a directory in use: got %+v", got)
	}
	cluster.Must(t, errors.Join(store.SaveState("roster", []byte("{}")), store.Close()))
	cluster.Must(t, os.WriteFile(filepath.Join(dir, "state", "roster"), []byte("nonsense"), 0o600))
	if got := runHere(t.Context(), nil, "-p", "0", "-d", dir); got.code != 1 || !strings.Contains(got.stderr, "move "+dir+" aside") {
		t.Errorf("a damaged file: got %+v", got)
	}
}
