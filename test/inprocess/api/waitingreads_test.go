package api

import (
	"fmt"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestAWaitingReadKeepsWaitingIfItsClientKnowsOfTheDelete(t *testing.T) {
	t.Parallel()
	n := embedded.Run(t, node.Config{AnyKeys: true})
	n.CreateDatabase(t)
	for _, db := range []string{"5", "9"} {
		path := "/" + db + "/k"
		for _, removal := range []string{`["DEL","k"]`, `["FLUSHDB"]`, `["PEXPIRE","k",1]`} {
			for _, query := range []string{"?wait=1h", "?wait=1h&r=1"} {
				ofValue := n.Call(t, "PUT "+path+" old").Want("201").Get("ETag")
				n.Post(t, db+" "+removal).Want("200 ...")
				n.Call(t, "GET "+path+query, "If-None-Match", "*").Want("404 ...")
				if got := n.Call(t, "GET "+path+query, "If-None-Match", ofValue).Want("404 ...").Get("ETag"); got == ofValue {
					t.Errorf("after %s, the 404 of %s has the ETag of the value", removal, path+query)
				}
			}
		}
		n.Call(t, "PUT "+path+" old").Want("201")
		ofDelete := n.Call(t, "DELETE "+path).Want("204").Get("ETag")
		nodetest.Await(t, "the tombstone", func() bool { return n.Call(t, "GET "+path).Want("404 ...").Get("ETag") != "" })
		var waiters []*nodetest.HTTPCall
		for _, tag := range []string{`""`, ofDelete, "W/" + ofDelete} {
			began := time.Now()
			n.Call(t, "GET "+path+"?wait=100ms", "If-None-Match", tag).Want("404 ...")
			if time.Since(began) < 100*time.Millisecond {
				t.Fatalf("%s with %s did not wait", path, tag)
			}
			waiters = append(waiters, n.Call(t, "GET "+path+"?wait=1h", "If-None-Match", tag))
		}
		n.Call(t, "PUT "+path+" new").Want("201")
		for _, waiter := range waiters {
			waiter.Want("200 new")
		}
	}
}

func TestWaitingReadsMissNoConcurrentChange(t *testing.T) {
	t.Parallel()
	nodes := embedded.RunCluster(t, node.Config{}, "a", "b", "c")
	nodes[0].CreateDatabase(t)
	for _, path := range []string{"/k", "/9/k"} {
		tag := ""
		for i := range 20 {
			write := nodes[i%3].Call(t, fmt.Sprint("PUT ", path, " ", i))
			tag = nodes[i/3%3].Call(t, "GET "+path+"?wait=1h", "If-None-Match", tag).Want(fmt.Sprint("200 ", i)).Get("ETag")
			write.Want("201")
		}
	}
}
