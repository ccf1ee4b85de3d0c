package databases

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
)

func TestOneStoreHasTwoProtocolsOnOnePort(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	client := a.DialRedis(t)
	for _, step := range []struct{ sent, want, path, read string }{
		{"set user:1 ann", "+OK", "/0/user:1", "200 ann"},
		{"incr visits", ":1", "/0/visits", "200 1"},
		{"append visits 0", ":2", "/0/visits", "200 10"},
		{"set page:https://a.b x", "+OK", "/0/page:https:/%01/a.b", "200 x"},
		{"del visits", ":1", "/0/visits", "404"},
	} {
		if got := client.Ask(step.sent); got != step.want {
			t.Errorf("%s: got %s, want %s", step.sent, got, step.want)
		}
		if got := b.Ask(t, "GET", step.path, ""); !strings.HasPrefix(got, step.read) {
			t.Errorf("GET %s: got %s, want %s", step.path, got, step.read)
		}
	}
	if got := b.Ask(t, "PUT", "/0/fromhttp", "a value"); !strings.HasPrefix(got, "201") {
		t.Fatal(got)
	}
	if got := client.Ask("get fromhttp"); got != "a value" {
		t.Errorf("got %s", got)
	}
	if got := b.Ask(t, "PUT", "/plain", "a value"); got != "201" || client.Ask("get plain") != "$-1" {
		t.Errorf("got %s, want a plain key that Redis clients do not see", got)
	}
	if got := a.Ask(t, "GET", "/-/metrics", ""); !strings.Contains(got, `snakes_redis_commands_total{command="set",result="ok"} 2`) {
		t.Error("the metrics do not count two SETs")
	}
	// A web page can only send HTTP, and its body must not be executed as Redis commands.
	if got := a.Ask(t, "POST", "/x", "\r\nset stolen 1\r\n"); strings.HasPrefix(got, "2") || client.Ask("get stolen") != "$-1" {
		t.Errorf("a request was taken for commands: %s", got)
	}
}

func TestADrainedNodeEndsRedisConnectionsOnce(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{})
	idle := a.DialRedis(t)
	idle.Ask("set a 1")
	if err := a.Drain(); err != nil {
		t.Fatal(err)
	}
	if _, err := idle.In.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the end of the connection", err)
	}
	next := a.DialRedis(t)
	if got := next.Ask("ping"); !strings.HasPrefix(got, "-LOADING") {
		t.Errorf("a health check: got %s", got)
	}
	if got := next.Ask("get a"); got != "1" {
		t.Errorf("got %s", got)
	}
	a.End()
	if _, err := next.In.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("the node stops: got %v, want the end of the connection", err)
	}
}
