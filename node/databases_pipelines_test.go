package node

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// wantPipeline sends commands in one write, and checks their replies. Both are separated by ", ".
func wantPipeline(c nodetest.DatabaseClient, commands, replies string) {
	c.T.Helper()
	c.Send(strings.Split(commands, ", ")...)
	for want := range strings.SplitSeq(replies, ", ") {
		c.WantNext(want)
	}
}

func (r *rivals) commits() uint64 {
	return r.nodes[0].databases.Engine.Stats()[9].Commits + r.nodes[1].databases.Engine.Stats()[9].Commits
}

// isUsable reports whether a write to a database succeeds through a node.
func (r *rivals) isUsable(node int, database string) bool {
	c := r.dial(node, nodetest.AdminToken)
	defer c.Close()
	return c.Do("select", database) == "OK" && c.Do("set", "used", "1") == "OK"
}

// throughEachNode runs a scenario through the owner and through a node that forwards to it. The
// subscriber listens to the channel that is named like the key.
func (r *rivals) throughEachNode(scenario func(node int, key string, subscriber nodetest.DatabaseClient)) {
	r.untilForwarded(1, func(sender int, key string) {
		for _, node := range []int{sender, 1 - sender} {
			key := fmt.Sprint(key, "n", node)
			subscriber := r.dial(1-node, nodetest.AdminToken)
			subscriber.Want("subscribe "+key, "[subscribe "+key+" 1]")
			scenario(node, key, subscriber)
			_ = subscriber.Close()
		}
	})
}

func TestPipelinedBlocksAndMessagesShareTheirCommits(t *testing.T) {
	t.Parallel()
	const steps = 100
	r := startRivals(t, head.Settings{})
	for step, reply := range map[string]string{
		"incr NAME, publish NAME #":                    "#, ...",
		"multi, incr NAME, publish NAME #, ping, exec": "OK, QUEUED, QUEUED, QUEUED, [# ... PONG]",
	} {
		r.throughEachNode(func(node int, key string, subscriber nodetest.DatabaseClient) {
			repeat := func(text string) (all []string) {
				for i := range steps {
					expanded := strings.NewReplacer("NAME", key, "#", fmt.Sprint(i+1)).Replace(text)
					all = append(all, strings.Split(expanded, ", ")...)
				}
				return all
			}
			before, began := r.commits(), time.Now()
			r.admin[node].Send(repeat(step)...)
			for _, want := range repeat("[message NAME #]") {
				subscriber.WantNext(want)
			}
			r.admin[1-node].Want("get "+key, fmt.Sprint(steps))
			for _, want := range repeat(reply) {
				r.admin[node].WantNext(want)
			}
			splits := uint64(time.Since(began) / engine.MaxRoundTime) // a slow machine needs more rounds
			if got := r.commits() - before; got > steps/5+splits {
				t.Errorf("%d times %q took %d commits", steps, step, got)
			}
		})
	}
}

func TestAFailedBlockAffectsOnlyItself(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	const (
		begin       = "multi, incr NAME, publish NAME discarded, "
		beginQueued = "OK, QUEUED, QUEUED, "
	)
	for failure, replies := range map[string]string{
		begin + "setrange NAME 400000000 x, exec":   beginQueued + "QUEUED, -TOOLARGE ...",
		begin + "nosuch, exec":                      beginQueued + "-ERR ..., -EXECABORT ...",
		begin + "select 1, exec":                    beginQueued + "QUEUED, -CROSSSLOT ...",
		begin + "discard":                           beginQueued + "OK",
		"watch NAME, set NAME 1, " + begin + "exec": "OK, OK, " + beginQueued + "nil",
		"multi, incr outsideOfTheScope, exec":       "OK, QUEUED, [-NOPERM ...",
	} {
		r.throughEachNode(func(node int, key string, _ nodetest.DatabaseClient) {
			subscriber := r.dial(1-node, nodetest.ShopToken) // each scope has its own channels
			subscriber.Want("subscribe "+key, "[subscribe "+key+" 1]")
			commands := "multi, incr NAME, publish NAME 1, exec, publish NAME 2, " + failure +
				", multi, incr NAME, publish NAME 3, exec"
			wantPipeline(r.dial(node, nodetest.ShopToken), strings.ReplaceAll(commands, "NAME", key),
				beginQueued+"[1 ...], ..., "+replies+", "+beginQueued+"[2 ...]")
			for i := range 3 {
				subscriber.WantNext(fmt.Sprintf("[message %s %d]", key, i+1))
			}
		})
	}
}

func TestPipelinedMessagesKeepTheirOrderAndPrecedeABlockingCommand(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	nodetest.Await(t, "database 1 on both nodes", func() bool { // its creation could time out within the pipeline
		return r.isUsable(0, "1") && r.isUsable(1, "1")
	})
	const script = "eval redis.call([[incr]],KEYS[1])redis.call([[publish]],KEYS[1],ARGV[1]) 1 NAME "
	const commands = script + "1, publish NAME 2, multi, publish NAME 3, " + script + "4, exec, " +
		"multi, publish NAME 5, client getname, exec, incr NAME, select 1, publish NAME 6, " + script + "7, " +
		"select 9, incr NAME, publish NAME 8, blpop nothing 0"
	r.throughEachNode(func(node int, key string, subscriber nodetest.DatabaseClient) {
		c := r.dial(node, nodetest.AdminToken)
		defer c.Close()
		c.Send(strings.Split(strings.ReplaceAll(commands, "NAME", key), ", ")...)
		for i := range 8 {
			subscriber.WantNext(fmt.Sprintf("[message %s %d]", key, i+1))
		}
	})
}

func TestAMessageWaitsForTheWritesBeforeIt(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	n.createDatabase(t, head.Settings{})
	subscriber, other := n.DialDatabase(t), n.DialDatabase(t)
	subscriber.Want("subscribe news", "[subscribe news 1]")
	other.Want("set warm 1", "OK")
	for _, commands := range []string{"incr k, publish news late", "multi, incr k, publish news late, exec"} {
		writer := n.DialDatabase(t)
		whileOccupied := sync.OnceFunc(func() {
			writer.Send(strings.Split(commands, ", ")...)
			nodetest.Await(t, "the admission of the write", func() bool { return n.limits.Writes.Used() > 0 })
			other.Want("publish news lone", "1")
			subscriber.WantNext("[message news lone]")
		})
		n.transact(t, func(*engine.Tx) { whileOccupied() })
		subscriber.WantNext("[message news late]")
	}
}
