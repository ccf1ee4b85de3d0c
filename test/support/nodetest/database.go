package nodetest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/resptest"
)

// Unserved starts an ERR reply that is not the client's fault, for a client without a library name.
const Unserved = "-ERR AUTHORITATIVE reply not available: "

// LongName is a key name that is too long to be stored as it is.
var LongName = "cart:" + strings.Repeat("товар", 30) + ":end"

// LargeBlock counts its runs, and returns the field that StoreLargeField has stored.
var LargeBlock = []string{"multi", "incr runs", "hget large f", "exec"}

// DatabaseClient is a connection to database 9.
type DatabaseClient struct{ *RedisClient }

// DialDatabase returns a connection to database 9.
func (r *Running) DialDatabase(t testing.TB) DatabaseClient {
	t.Helper()
	c := DatabaseClient{r.DialRedis(t)}
	_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	c.Want("select 9", "OK")
	return c
}

// DialDatabaseAs is DialDatabase with a token.
func (r *Running) DialDatabaseAs(t *testing.T, token string) DatabaseClient {
	t.Helper()
	c := DatabaseClient{r.DialAs(t, token)}
	_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	c.Want("select 9", "OK")
	return c
}

// DialZero returns a connection to database 0.
func (r *Running) DialZero(t testing.TB) DatabaseClient {
	t.Helper()
	return DatabaseClient{r.DialRedis(t)}
}

// Send sends inline commands without reading their replies.
func (c DatabaseClient) Send(lines ...string) {
	c.T.Helper()
	if _, err := io.WriteString(c, strings.Join(lines, "\r\n")+"\r\n"); err != nil {
		c.T.Error(err)
	}
}

// Next returns the next reply, such as "OK", "nil", "-ERR ..." or "[a 1]". It returns "closed" at the end.
func (c DatabaseClient) Next() string {
	reply, err := resptest.Read(c.In)
	if errors.Is(err, io.EOF) {
		return "closed"
	} else if err != nil {
		return "-" + err.Error()
	}
	return plainReply(reply)
}

func plainReply(r resptest.Reply) string {
	switch {
	case r.Null:
		return "nil"
	case r.Kind == '-':
		return "-" + r.Text
	case r.Items == nil:
		return r.Text
	}
	var items []string
	for _, item := range r.Items {
		items = append(items, plainReply(item))
	}
	return fmt.Sprint(items)
}

// WantNext checks the next reply. "..." in want matches any text.
func (c DatabaseClient) WantNext(want string) {
	c.T.Helper()
	if got := c.Next(); !MatchesReply(got, want) {
		c.T.Errorf("got %.300s, want %s", got, want)
	}
}

// MatchesReply reports whether got equals want, in which "..." stands for any text.
func MatchesReply(got, want string) bool {
	start, end, isPattern := strings.Cut(want, "...")
	return got == want || isPattern && strings.HasPrefix(got, start) && strings.HasSuffix(got, end)
}

// Want sends an inline command, and checks its reply as WantNext does.
func (c DatabaseClient) Want(line, want string) {
	c.T.Helper()
	c.Send(line)
	c.WantNext(want)
	if want == "OK" && (strings.HasPrefix(line, "select ") || strings.HasPrefix(line, "auth ")) {
		c.setup = append(c.setup, line)
	}
}

// Do sends a command and returns its reply, as Next does.
func (c DatabaseClient) Do(args ...string) string {
	_, _ = c.Write(redis.AppendCommand(nil, args...)) // the read reports an error
	return c.Next()
}

// WantExec runs commands in a transaction, and checks the reply to EXEC.
func (c DatabaseClient) WantExec(want string, lines ...string) {
	c.T.Helper()
	c.Want("multi", "OK")
	for _, line := range lines {
		c.Want(line, "QUEUED")
	}
	c.Want("exec", want)
}

// Retry repeats a command for as long as it fails with TRYAGAIN, and checks its reply.
func (c DatabaseClient) Retry(line, want string) {
	c.T.Helper()
	got := c.UntilServed(func() string {
		c.Send(line)
		return c.Next()
	})
	if !MatchesReply(got, want) {
		c.T.Errorf("%s: got %.300s, want %s", line, got, want)
	}
}

// DoRetrying is like Do, but repeats the command for as long as it fails with TRYAGAIN.
func (c DatabaseClient) DoRetrying(args ...string) string {
	c.T.Helper()
	return c.UntilServed(func() string { return c.Do(args...) })
}

// UntilServed returns the first reply of request that is not TRYAGAIN. It retries on a new connection, because a node
// that is not ready closes the old one.
func (c DatabaseClient) UntilServed(request func() string) (reply string) {
	c.T.Helper()
	cluster.Await(c.T, time.Minute, "a reply other than TRYAGAIN", func() error {
		if reply = request(); !strings.HasPrefix(reply, "-TRYAGAIN") {
			return nil
		}
		c.Reconnect()
		return errors.New(reply)
	})
	return reply
}

// Reconnect replaces the connection, and repeats its AUTH and SELECT.
func (c DatabaseClient) Reconnect() {
	setup := c.setup
	conn, err := net.Dial("tcp", c.RemoteAddr().String())
	c.Close()
	*c.RedisClient = *newRedisClient(c.T, conn, err)
	for _, line := range setup {
		c.Want(line, "OK")
	}
}

// AddEntries appends entries of a megabyte to a stream that has the group g. Their only field is named after it.
func (c DatabaseClient) AddEntries(stream string, count int) {
	c.Want("xgroup create "+stream+" g 0 mkstream", "OK")
	const add = `eval "return redis.call('xadd', '%s', '%s', '%[1]s-field', string.rep('v', 1e6))" 0`
	for i := range count {
		id := fmt.Sprintf("%d-0", i+1)
		c.Retry(fmt.Sprintf(add, stream, id), id)
	}
}

// Fill adds the fields 0 to count-1 to a hash.
func (c DatabaseClient) Fill(key string, count int) {
	c.T.Helper()
	script := "for i = 0, ARGV[1] - 1 do redis.call('hset', KEYS[1], i, string.rep('v', 200)) end return 1"
	if got := c.Do("eval", script, "1", key, fmt.Sprint(count)); got != "1" {
		c.T.Fatal(got)
	}
}

// SetMany sets the keys from prefix0 on, in pipelines, and returns the first error reply.
func (c DatabaseClient) SetMany(prefix string, count int, options string) (failure string) {
	const pipeline = 100
	for first := 0; first < count && failure == ""; first += pipeline {
		var lines []string
		for i := first; i < min(count, first+pipeline); i++ {
			lines = append(lines, fmt.Sprintf("set %s%d v %s", prefix, i, options))
		}
		c.Send(lines...)
		for range lines {
			if reply := c.Next(); reply != "OK" && failure == "" {
				failure = reply
			}
		}
	}
	return failure
}

// StoreLargeField stores 900 kB in the field f of the hash "large", and returns the value.
func (c DatabaseClient) StoreLargeField() string {
	value := strings.Repeat("x", 900_000)
	if got := c.Do("hset", "large", "f", value); got != "1" {
		c.T.Fatal(got)
	}
	return value
}

// WantLarge is WantNext for replies that are too long to print.
func (c DatabaseClient) WantLarge(replies ...string) {
	c.T.Helper()
	for _, want := range replies {
		if got := c.Next(); got != want {
			c.T.Fatalf("got %.200s, want %.20s", got, want)
		}
	}
}
