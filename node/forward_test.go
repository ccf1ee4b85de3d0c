package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/atomicdb"
)

// rivals are two nodes that can compete for database 9.
type rivals struct {
	t        *testing.T
	nodes    [2]*running
	admin    [2]atomicClient
	attempts int
}

func (r *rivals) dial(node int, token string) atomicClient {
	c := atomicClient{r.nodes[node].dialRedis(r.t)}
	_ = c.SetDeadline(time.Now().Add(10 * time.Minute))
	c.want("auth "+token, "OK")
	c.want("select 9", "OK")
	return c
}

func (r *rivals) forwarded(node int) uint64 { return r.nodes[node].databases.Stats()[9].Forwarded }

// compete writes through both nodes until one of them forwards, and returns that node.
func (r *rivals) compete() (sender int) {
	r.t.Helper()
	awaitTrue(r.t, "a forwarded command", func() bool {
		for i := range 100 {
			sender = i % 2
			before := r.forwarded(sender)
			if r.admin[sender].do("incr", "load"); r.forwarded(sender) > before {
				return true
			}
		}
		return false
	})
	return sender
}

// untilForwarded repeats a scenario with new keys until the owner has run want of its transactions. The scenario must
// pass either way, because forwarding stops on a slow machine.
func (r *rivals) untilForwarded(want uint64, scenario func(sender int, key string)) {
	r.t.Helper()
	awaitTrue(r.t, fmt.Sprint(want, " forwarded transactions"), func() bool {
		sender := r.compete()
		before := r.forwarded(sender)
		r.attempts++
		scenario(sender, fmt.Sprint("app", r.attempts))
		return r.forwarded(sender)-before >= want || r.t.Failed()
	})
}

func TestForwardedCommandsBehaveLikeLocalOnes(t *testing.T) {
	t.Parallel()
	tokens := savedFile(t, "admin "+adminToken+"\nwrite "+shopToken+" prefix=9/app\n")
	cfg := Config{Name: "a", TokenFile: tokens, SecretFile: savedFile(t, oldSecret), Bind: loopback, AnyKeys: true}
	a := run(t, cfg)
	cfg.Name = "b"
	cfg.Join = []string{a.Address()}
	b := run(t, cfg)
	for _, n := range []*running{a, b} {
		awaitTrue(t, "two synced members", func() bool {
			view := n.members.View()
			return view.Synced && view.InForce(view.Self) && len(view.Others) == 1 && view.Others[0].Synced
		})
	}
	a.createAtomic(t, atomicdb.Settings{Redeliver: true})
	r := &rivals{t: t, nodes: [2]*running{a, b}}
	r.admin = [2]atomicClient{r.dial(0, adminToken), r.dial(1, adminToken)}

	r.untilForwarded(5, func(sender int, key string) { // a pipeline
		c := r.admin[sender]
		c.send("set "+key+" 1", "incr "+key, "lpush "+key+" x", "mget "+key+" missing", "getex "+key+" ex 100")
		for _, want := range []string{"OK", "2", "-WRONGTYPE ...", "[2 nil]", "2"} {
			c.wantNext(want)
		}
		c.want("wait 1 0", "1")
	})
	r.untilForwarded(4, func(sender int, key string) { // WATCH and MULTI
		c := r.admin[sender]
		c.want("watch "+key, "OK")
		r.admin[1-sender].want("set "+key+" 1", "OK")
		c.wantExec("nil", "incr "+key)
		c.want("watch "+key, "OK")
		c.wantExec("[2 PONG 2]", "incr "+key, "ping", "get "+key)
	})
	r.untilForwarded(1, func(sender int, key string) { // a script that only the client's node has
		hash := r.admin[sender].do("script", "load", "return {redis.call('incr', KEYS[1]), ARGV[1]} -- "+key)
		r.admin[sender].want("evalsha "+hash+" 1 "+key+" arg", "[1 arg]")
		r.admin[1-sender].want("script exists "+hash, "[1]")
	})
	r.untilForwarded(1, func(sender int, key string) { // a scope
		c := r.dial(sender, shopToken)
		c.want("set "+key+" 1", "OK")
		got := c.do("eval", "redis.call('incr', KEYS[1]) return redis.call('incr', 'load')", "1", key)
		if !strings.Contains(got, "NOPERM") {
			t.Errorf("a script outside its scope returned %s", got)
		}
		c.want("get "+key, "2")
	})
	r.untilForwarded(2, func(sender int, key string) { // a pop is held until its reply has arrived
		r.admin[sender].want("rpush "+key+" 1 2", "2")
		r.admin[sender].want("lpop "+key, "1")
		a.awaitHolds(t, 0)
		r.admin[sender].want("lrange "+key+" 0 -1", "[2]")
	})
	r.untilForwarded(1, func(sender int, key string) { // a push wakes a waiter on the sender
		waiter := r.dial(sender, adminToken)
		waiter.send("blpop " + key + " 0")
		r.nodes[sender].awaitWaiters(t, 1)
		r.admin[sender].want("rpush "+key+" job", "1")
		waiter.wantNext("[" + key + " job]")
	})
	r.untilForwarded(1, func(sender int, key string) { // a message is published once, by the client's node
		subscriber := r.dial(sender, adminToken)
		subscriber.want("subscribe "+key, "[subscribe "+key+" 1]")
		r.admin[sender].want("set "+key+" 1", "OK")
		script := "return redis.call('publish', KEYS[1], redis.call('incr', KEYS[1]))"
		if got := r.admin[sender].do("eval", script, "1", key); got != "1" {
			t.Errorf("the script returned %s, want one receiver", got)
		}
		subscriber.wantNext("[message " + key + " 2]")
	})
	r.untilForwarded(1, func(sender int, key string) { // a large reply is handed back in the middle of a pipeline
		c := r.admin[sender]
		c.send("setrange "+key+" 300000 x", "getset "+key+" small", "append "+key+" er")
		c.wantNext("300001")
		c.wantNext("...x")
		c.wantNext("7")
	})
}
