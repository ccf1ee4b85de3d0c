package lifecycle

import (
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// Both clusters restored the same backup, and each has since deleted one key and collected its
// tombstone. The join must neither resurrect a deleted key nor delete an existing one.
func TestANodeWithDataOfAnotherClusterJoinsWithoutIt(t *testing.T) {
	t.Parallel()
	a, b := embedded.Run(t, node.Config{Name: "a", TombstoneAge: time.Millisecond}), embedded.Run(t, node.Config{Name: "b", TombstoneAge: time.Millisecond})
	nodetest.AwaitStates(t, "1: alive", a, b)
	wants := func(n *embedded.Node, method, path, want string) {
		t.Helper()
		if got := n.Ask(t, method, path, ""); !strings.HasPrefix(got, want) {
			t.Errorf("%s %s at %s: got %s, want %s", method, path, n.Name(), got, want)
		}
	}
	for _, key := range []string{"/kept", "/deleted"} {
		wants(a, "PUT", key, "201")
	}
	backup, err := http.Get("http://" + a.Address() + "/-/backup")
	if err != nil {
		t.Fatal(err)
	}
	defer backup.Body.Close()
	restored, err := http.Post("http://"+b.Address()+"/-/restore", "", backup.Body)
	if err != nil || restored.StatusCode != 200 {
		t.Fatalf("restore: %v, %v", restored, err)
	}
	defer restored.Body.Close()
	wants(a, "DELETE", "/kept", "204")
	wants(b, "DELETE", "/deleted", "204")
	wants(a, "PUT", "/new", "201")
	for _, n := range []*embedded.Node{a, b} {
		if got := n.Ask(t, "PUT", "/both", "of "+n.Name()); got != "201" {
			t.Fatal(got)
		}
	}
	for _, n := range []*embedded.Node{a, b} {
		nodetest.Await(t, "tombstone forgotten", func() bool { return strings.Contains(n.Ask(t, "GET", "/-/members", ""), `"tombstones":0`) })
	}
	a.Stop(t)()

	data := a.Config.Data
	embedded.Serve(t, node.Config{Name: "a", Data: data, Port: a.Port(), Join: []string{b.Address()}})
	nodetest.AwaitStates(t, "2: alive alive", b)
	nodetest.Await(t, "settled archive", func() bool {
		found, err := filepath.Glob(filepath.Join(data, "aside", "*-joined", "settled"))
		return err == nil && len(found) == 1
	})
	nodetest.Await(t, "what only a had, at b", func() bool { return strings.HasPrefix(b.Ask(t, "GET", "/new?r=1", ""), "200") })
	for _, n := range []*embedded.Node{a, b} {
		wants(n, "GET", "/kept?r=1", "200")
		wants(n, "GET", "/deleted?r=1", "404")
		wants(n, "GET", "/deleted?r=all", "404")
		wants(n, "GET", "/both", "200 of b")
		nodetest.Await(t, "the other cluster's value beside the newer one", func() bool {
			return strings.Contains(n.Ask(t, "GET", "/-/conflicts/both", ""), `"value":"of a"`)
		})
	}
}

func TestWhoHasClosedItsSideGetsItsAnswer(t *testing.T) {
	n := embedded.Run(t, node.Config{})
	nodetest.AwaitStates(t, "1: alive", n)
	for range 50 {
		c, err := net.Dial("tcp", n.Address())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(c, "PUT /foo HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\nbar"); err != nil {
			t.Fatal(err)
		}
		_ = c.(*net.TCPConn).CloseWrite()
		answer, err := io.ReadAll(c)
		if !strings.HasPrefix(string(answer), "HTTP/1.1 201 ") {
			t.Fatalf("got %q, %v, want 201", answer, err)
		}
		_ = c.Close()
	}
}

// With its original flags, a first node that lost its data would otherwise be ready with no keys.
func TestAFirstNodeThatLostItsDataIsNotReady(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	a.Stop(t)()
	a = embedded.Run(t, node.Config{Name: "a", Port: a.Port()})
	nodetest.Await(t, "not ready", func() bool {
		got := a.Ask(t, "GET", "/-/ready", "")
		return strings.HasPrefix(got, "503") && strings.Contains(got, "[-] joined: ") && strings.Contains(got, b.Address())
	})
}
