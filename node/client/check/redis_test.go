package check

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client/redis"
	"github.com/protocol7/snakes/node/redis/resp"
)

// between listens in front of a node. What it gets by HTTP it passes on; change says what becomes
// of each command, and what reply the client gets in place of the node's.
func between(t *testing.T, node string, change func(words []string, do func(words ...string) string) string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				to, err := net.Dial("tcp", node)
				if err != nil {
					return
				}
				defer to.Close()
				in := bufio.NewReader(c)
				if first, err := in.Peek(1); err != nil || first[0] != '*' {
					go func() { _, _ = io.Copy(c, to); _ = c.Close() }()
					_, _ = io.Copy(to, in)
					return
				}
				changeCommands(c, in, redis.NewConn(to), change)
			}()
		}
	}()
	return "http://" + l.Addr().String()
}

func changeCommands(c net.Conn, in io.Reader, node *redis.Conn, change func(words []string, do func(words ...string) string) string) {
	commands := resp.NewReader(in, resp.Limits{Value: 1 << 20, Command: 1 << 20})
	for {
		words, err := commands.Next()
		if err != nil {
			return
		}
		if words == nil {
			if commands.Fill() != nil {
				return
			}
			continue
		}
		text := strings.Split(string(bytes.Join(words, []byte("\x00"))), "\x00")
		tamper := change
		if len(text) < 2 || strings.Contains(text[1], "mcount") { // test/faults plants bugs for mixed keys
			tamper = func(words []string, do func(words ...string) string) string { return do(words...) }
		}
		reply := tamper(text, func(words ...string) string {
			reply, err := node.Do(words...)
			switch {
			case err != nil:
				return "-" + err.Error() + "\r\n"
			case reply == nil:
				return "$-1\r\n"
			}
			return "$" + strconv.Itoa(len(reply)) + "\r\n" + string(reply) + "\r\n"
		})
		if _, err := io.WriteString(c, reply); err != nil {
			return
		}
	}
}

// TestRunFindsWhatIsWrongWithCommands has two servers that lead to one node. Each case says what
// they make of a command.
func TestRunFindsWhatIsWrongWithCommands(t *testing.T) {
	type do = func(words ...string) string
	seldom := func() bool { return rand.IntN(10) == 0 }
	for name, c := range map[string]struct {
		change func(words []string, do do) string
		want   string // part of what is wrong; empty: nothing is
	}{
		"nothing": {func(words []string, do do) string { return do(words...) }, ""},
		"a session is there at times": {func(words []string, do do) string {
			if strings.HasPrefix(words[0], "GET") && seldom() {
				return "$-1\r\n"
			}
			return do(words...)
		}, "(Redis commands) is not linearizable"},
		"a session is not stored": {func(words []string, do do) string {
			if words[0] == "SET" && words[3] == "EX" && seldom() {
				return "+OK\r\n"
			}
			return do(words...)
		}, "(Redis commands) is not linearizable"},
		"a lock is free for all": {func(words []string, do do) string {
			if words[0] == "SET" && words[3] == "NX" {
				words = append(words[:3], words[4:]...)
			}
			return do(words...)
		}, "mutex"},
		"a lock is not renewed": {func(words []string, do do) string {
			if words[0] == "EVAL" && words[1] == renewScript {
				return ":1\r\n"
			}
			return do(words...)
		}, "mutex"},
		"a count is missing": {func(words []string, do do) string {
			if words[0] == "INCR" && seldom() {
				return do("GET", words[1])
			}
			return do(words...)
		}, "returned the same number"},
		"a count is done twice": {func(words []string, do do) string {
			if words[0] == "INCR" && seldom() {
				do(words...)
			}
			return do(words...)
		}, "applied twice"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := startNode(t).Host
			cfg := Config{Prefix: "check", Round: 3 * time.Second, Load: 100, Redis: true}
			for range 2 {
				cfg.Servers = append(cfg.Servers, between(t, node, c.change))
			}
			lasts := 30 * time.Second
			if c.want == "" {
				lasts = 6 * time.Second
			}
			ctx, cancel := context.WithTimeout(t.Context(), lasts)
			defer cancel()
			result, err := Run(ctx, cfg)
			wrong := strings.Join(result.Wrong, "\n")
			if err != nil || !strings.Contains(wrong, c.want) || (wrong == "") != (c.want == "") {
				t.Errorf("got %v, %+v, %.1000s; want %q", err, result.Counts, wrong, c.want)
			}
		})
	}
}

func TestAServerWithoutRedisCommandsIsNamed(t *testing.T) {
	for answer, want := range map[string]string{
		"HTTP/1.1 400 Bad Request\r\n\r\n": "does not accept Redis commands", "-NOAUTH who are you\r\n": "rejects Redis commands: NOAUTH who are you",
	} {
		server := "http://" + serveAlways(t, answer)
		if _, err := Run(t.Context(), Config{Prefix: "check", Servers: []string{server}, Redis: true}); err == nil || !strings.Contains(err.Error(), server+" "+want) {
			t.Errorf("got %v, want that it %s", err, want)
		}
	}
}

// serveAlways listens, gives every client the same answer, and returns the address.
func serveAlways(t *testing.T, answer string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 100))
			_, _ = io.WriteString(c, answer)
			_ = c.Close()
		}
	}()
	return l.Addr().String()
}
