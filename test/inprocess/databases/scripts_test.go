package databases

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestScriptsCanInspectTheNode(t *testing.T) {
	t.Parallel()
	n := embedded.Run(t, node.Config{})
	n.DialRedis(t).Want("subscribe news", "subscribe news :1")
	const call = `eval "redis.call('incr', 'n') return redis.call(unpack(ARGV))" 0 `
	client := n.DialDatabase(t)
	client.Want(call+"wait 5 0", "0")
	client.Want(call+"wait x 0", "-ERR value is out of range...")
	client.Want(call+"waitaof 0 5 0", "[0 0]")
	client.Want(call+"pubsub numsub news other", "[news 1 other 0]")
	client.Want(call+"pubsub channels n*", "[news]")
	client.Want(call+"command getkeys get k", "[k]")
	client.Want(call+"info cluster", "# Cluster...")
	// The reply to INFO changes all the time, but not when the script is resumed at its second key.
	client.Want(`eval "local info = redis.call('info') redis.call('set', 'a', info) redis.call('set', 'b', 1) `+
		`return redis.call('get', 'a') == info" 0`, "1")
}

func TestAScriptRunsThroughAnyNode(t *testing.T) {
	t.Parallel()
	a, b, c := embedded.RunThree(t, node.Config{})
	loader, user, other := a.DialZero(t), b.DialZero(t), c.DialZero(t)
	user.Want("select 9", "OK")
	const noScript = "-NOSCRIPT No matching script. Please use EVAL."
	var hashes []string
	for i := range 4 {
		source := fmt.Sprintf("redis.call('get',KEYS[1]) return %d", i)
		hashes = append(hashes, fmt.Sprintf("%x", sha1.Sum([]byte(source))))
		if got := loader.Do("script", "load", source); got != hashes[i] {
			t.Fatalf("got %s, want %s", got, hashes[i])
		}
	}
	user.Want("evalsha "+strings.ToUpper(hashes[0])+" 1 k", "0")
	user.WantExec("[1]", "evalsha "+hashes[1]+" 1 k")
	late := fmt.Sprintf("%x", sha1.Sum([]byte("return(7)")))
	user.Want("script exists "+late+" x "+hashes[3], "[0 0 1]")
	user.Send("evalsha "+late+" 0", "evalsha_ro "+hashes[2]+" 1 k")
	user.WantNext(noScript)
	user.WantNext("2")
	loader.Want("eval return(7) 0", "7")
	user.Want("evalsha "+late+" 0", "7")

	other.Want("script flush", "OK")
	for _, client := range []nodetest.DatabaseClient{loader, user, other} {
		client.Want("script exists "+strings.Join(hashes, " "), "[0 0 0 0]")
		client.Want("evalsha "+late+" 0", noScript)
	}
}
