//go:build system

package faults

import (
	"bufio"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/resptest"
)

const blocksPerPipeline = 8

// pipelinedBlocks sends pipelines of MULTI blocks through one node, and subscribes on another. Each
// block adds its id to a list and to a set, and publishes it.
type pipelinedBlocks struct {
	t                  *testing.T
	name               string // of the channel, and the prefix of the keys
	writer, subscriber *cluster.Node
	reader             history.Endpoint

	replies       []resptest.Reply // to EXEC, by id; zero if there was none
	subscriptions [][]int          // the ids that each subscription has received
}

// startPipelines starts the workload on every node, which includes the owner of the database. stop
// may be called repeatedly.
func (s *testbed) startPipelines(t *testing.T, nodes []history.Endpoint) (all []*pipelinedBlocks, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var stops []func()
	for i, n := range s.Nodes() {
		next := (i + 1) % len(nodes)
		p := &pipelinedBlocks{t: t, name: fmt.Sprint("pipe", i), writer: n, subscriber: s.Node(next), reader: nodes[next]}
		all = append(all, p)
		stops = append(stops,
			cluster.Repeat(100*time.Millisecond, func() { p.subscribe(ctx) }),
			cluster.Repeat(300*time.Millisecond, func() { p.sendPipeline(ctx) }))
	}
	return all, sync.OnceFunc(func() {
		cancel()
		for _, stop := range stops {
			stop()
		}
	})
}

// exchange sends inline commands on a new connection, and passes the replies to visit until that returns
// false, the connection fails or ctx is done.
func exchange(ctx context.Context, n *cluster.Node, commands string, visit func(resptest.Reply) bool) {
	conn, err := n.Dial(ctx, "tcp", n.Addr())
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_, _ = conn.Write([]byte(commands)) // the read fails too
	for in := bufio.NewReader(conn); ; {
		if reply, err := resptest.Read(in); err != nil || !visit(reply) {
			return
		}
	}
}

func (p *pipelinedBlocks) sendPipeline(ctx context.Context) {
	const block = "MULTI\r\nRPUSH %[1]slist %[2]d\r\nPUBLISH %[1]s %[2]d\r\nSADD %[1]sset %[2]d\r\nEXEC\r\n"
	const repliesPerBlock = 5
	first := len(p.replies)
	commands := "SELECT 9\r\n"
	for i := range blocksPerPipeline {
		commands += fmt.Sprintf(block, p.name, first+i)
		p.replies = append(p.replies, resptest.Reply{})
	}
	count := -1 // the reply to SELECT does not count
	exchange(ctx, p.writer, commands, func(reply resptest.Reply) bool {
		count++
		if count > 0 && count%repliesPerBlock == 0 {
			p.replies[first+count/repliesPerBlock-1] = reply
		}
		return count < blocksPerPipeline*repliesPerBlock
	})
}

func (p *pipelinedBlocks) subscribe(ctx context.Context) {
	var ids []int
	exchange(ctx, p.subscriber, "SUBSCRIBE "+p.name+"\r\n", func(reply resptest.Reply) bool {
		if len(reply.Items) == 3 && reply.Items[0].Text == "message" {
			id, _ := strconv.Atoi(reply.Items[2].Text)
			ids = append(ids, id)
			if id%blocksPerPipeline == 0 {
				if found, _ := p.reader.Do("SISMEMBER", p.name+"set", strconv.Itoa(id)); string(found) == "0" {
					p.t.Errorf("%s: message %d has overtaken its write", p.name, id)
				}
			}
		}
		return reply.Kind != '-' && ctx.Err() == nil
	})
	p.subscriptions = append(p.subscriptions, ids)
}

// check compares the replies and messages with the final state. It returns an error if that is unavailable.
func (p *pipelinedBlocks) check() error {
	const script = `return redis.call('scard', KEYS[2]) .. ' ' .. table.concat(redis.call('lrange', KEYS[1], 0, -1), ' ')`
	state, err := p.reader.Do("EVAL_RO", script, "2", p.name+"list", p.name+"set")
	if err != nil {
		return err
	}
	var numbers []int
	for text := range strings.FieldsSeq(string(state)) {
		n, _ := strconv.Atoi(text)
		numbers = append(numbers, n)
	}
	list := numbers[1:]
	if numbers[0] != len(list) {
		p.t.Errorf("%s: the set has %d ids, and the list %d", p.name, numbers[0], len(list))
	}
	p.checkOrder("write", list)
	for id, reply := range p.replies {
		position := slices.Index(list, id) + 1
		isRejected := strings.HasPrefix(reply.Text, "TRYAGAIN") || strings.Contains(reply.Text, "had no effect")
		if reply.Items != nil && reply.Items[0].Text != strconv.Itoa(position) || isRejected && position > 0 {
			p.t.Errorf("%s: block %d returned %v, but has the position %d", p.name, id, reply, position)
		}
	}
	p.checkMessages(list)
	return nil
}

func (p *pipelinedBlocks) checkMessages(committed []int) {
	received := slices.Concat(p.subscriptions...)
	p.checkOrder("message", received)
	for _, ids := range p.subscriptions {
		for i, id := range ids {
			if !slices.Contains(committed, id) {
				p.t.Errorf("%s: the discarded block %d has sent its message", p.name, id)
			}
			for skipped := ids[max(0, i-1)] + 1; skipped < id; skipped++ {
				if items := p.replies[skipped].Items; items != nil && items[1].Kind == ':' && !slices.Contains(ids, skipped) {
					p.t.Errorf("%s: a subscriber has missed message %d", p.name, skipped)
				}
			}
		}
	}
	if len(received) == 0 {
		p.t.Errorf("%s: no message has arrived", p.name)
	}
	p.t.Logf("%s: %d of %d blocks committed, %d messages", p.name, len(committed), len(p.replies), len(received))
}

// checkOrder checks that the ids of each pipeline increase.
func (p *pipelinedBlocks) checkOrder(what string, ids []int) {
	last := make(map[int]int)
	for _, id := range ids {
		if before, found := last[id/blocksPerPipeline]; found && id <= before {
			p.t.Errorf("%s: %s %d follows %d", p.name, what, id, before)
		}
		last[id/blocksPerPipeline] = id
	}
}
