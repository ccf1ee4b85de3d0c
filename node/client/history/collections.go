package history

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/sleep"
)

// The kinds of operations on collections. ZINCRBY is an [Add].
const (
	// Insert adds a unique member to a hash, a set or the tail of a list. Its Value is the member.
	Insert kind = "insert"
	// Pop removes the head of a list. Its Value is the element.
	Pop kind = "pop"
)

// The keys of a collection workload, without the prefix.
const (
	hashKey      = "hash"
	setKey       = "set"
	sortedSetKey = "zset"
	listKey      = "list"
)

// Collections is a workload in which clients of all nodes change one hash, set, sorted set and list
// concurrently. It needs a separate History, which [CheckCollections] examines.
type Collections struct {
	History *History
	Nodes   []Endpoint
	// Prefix is the prefix of all keys.
	Prefix string
	// Pause is the longest time that a client rests after an operation. It must be positive.
	Pause time.Duration
	Seed  uint64

	members atomic.Uint64 // the number of the last member
	end     context.CancelFunc
	work    sync.WaitGroup
}

// Start runs two clients per node until Stop is called.
func (c *Collections) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	c.end = cancel
	for client := range 2 * len(c.Nodes) {
		c.work.Go(func() {
			random := rand.New(rand.NewPCG(c.Seed, uint64(client)))
			for ctx.Err() == nil {
				c.doOne(Operation{Client: client, Node: client % len(c.Nodes)}, random)
				_ = sleep.For(ctx, time.Duration(random.Int64N(int64(c.Pause)))) // the loop checks ctx
			}
		})
	}
}

// Stop stops the clients and waits for their last commands.
func (c *Collections) Stop() {
	c.end()
	c.work.Wait()
}

// doOne sends one command and records it.
func (c *Collections) doOne(o Operation, random *rand.Rand) {
	o.Kind = Insert
	o.Value = c.members.Add(1)
	member := strconv.FormatUint(o.Value, 10)
	var args []string
	switch random.IntN(5) {
	case 0:
		args = []string{"HSET", hashKey, member, "x"}
	case 1:
		args = []string{"SADD", setKey, member}
	case 2:
		args = []string{"RPUSH", listKey, member}
	case 3:
		o.Kind = Pop
		o.Value = 0
		args = []string{"LPOP", listKey}
	default:
		o.Kind = Add
		o.Value = 0
		args = []string{"ZINCRBY", sortedSetKey, "1", counted}
	}
	o.Key = args[1]
	o.Via = args[0]
	args[1] = c.Prefix + args[1]
	o.Start = c.History.Now()
	reply, err := c.Nodes[o.Node].Do(args...)
	o.End = c.History.Now()
	o.recordReply(reply, err)
	c.History.add(o)
}

// recordReply records the result of a command on a collection.
func (o *Operation) recordReply(reply []byte, err error) {
	if err != nil {
		answerOfError(err).fillIn(o)
		return
	}
	o.Outcome = Done
	o.Status = http.StatusOK
	n, err := strconv.ParseUint(string(reply), 10, 64)
	switch {
	case o.Kind == Pop && reply == nil:
		o.Outcome = Absent
	case err != nil:
		o.Note = fmt.Sprintf("unexpected reply %.40q", reply)
	case o.Kind != Insert:
		o.Value = n
	case n == 0:
		o.Note = "the member existed already, so the command was applied twice"
	}
}

// Final reads the collections through a node, for CheckCollections. It maps each key to its
// members, or to the score for the sorted set.
func (c *Collections) Final(node int) (map[string][]uint64, error) {
	final := make(map[string][]uint64)
	for key, args := range map[string][]string{
		hashKey: {"HKEYS"}, setKey: {"SMEMBERS"}, listKey: {"LRANGE", "0", "-1"}, sortedSetKey: {"ZSCORE", counted},
	} {
		reply, err := c.Nodes[node].Do(append([]string{args[0], c.Prefix + key}, args[1:]...)...)
		if err != nil {
			return nil, fmt.Errorf("read the %s: %w", key, err)
		}
		for text := range strings.FieldsSeq(string(reply)) {
			n, err := strconv.ParseUint(text, 10, 64)
			if err != nil {
				return nil, fmt.Errorf("read the %s: %w", key, err)
			}
			final[key] = append(final[key], n)
		}
	}
	return final, nil
}
