package check

import (
	"bufio"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/resptest"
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
	commands := bufio.NewReader(in)
	for {
		command, err := resptest.Read(commands)
		if err != nil {
			return
		}
		var text []string
		for _, word := range command.Items {
			text = append(text, word.Text)
		}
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
