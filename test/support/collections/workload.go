package collections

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

	"github.com/protocol7/snakes/cmd/snakes/history"
)

// The kinds of operations on collections. ZINCRBY is an history.Add.
const (
	// Insert adds a unique member to a hash, a set or the tail of a list. Its Value is the member.
	Insert = "insert"
	// Pop removes the head of a list. Its Value is the element.
	Pop = "pop"
)

// The keys of a collection workload, without the prefix.
const (
	hashKey      = "hash"
	setKey       = "set"
	sortedSetKey = "zset"
	listKey      = "list"
)

// Workload has clients on all nodes that change one hash, set, sorted set and list
// concurrently. It needs a separate History, which [Check] examines.
type Workload struct {
	History *history.History
	Nodes   []history.Endpoint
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
func (w *Workload) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	w.end = cancel
	for client := range 2 * len(w.Nodes) {
		w.work.Go(func() {
			random := rand.New(rand.NewPCG(w.Seed, uint64(client)))
			for ctx.Err() == nil {
				w.doOne(history.Operation{Client: client, Node: client % len(w.Nodes)}, random)
				time.Sleep(time.Duration(random.Int64N(int64(w.Pause))))
			}
		})
	}
}

// Stop stops the clients and waits for their last commands.
func (w *Workload) Stop() {
	w.end()
	w.work.Wait()
}

// doOne sends one command and records it.
func (w *Workload) doOne(o history.Operation, random *rand.Rand) {
	o.Kind = Insert
	o.Value = w.members.Add(1)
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
		o.Kind = history.Add
		o.Value = 0
		args = []string{"ZINCRBY", sortedSetKey, "1", "count"}
	}
	o.Key = args[1]
	o.Via = args[0]
	args[1] = w.Prefix + args[1]
	o.Start = w.History.Now()
	reply, err := w.Nodes[o.Node].Do(args...)
	o.End = w.History.Now()
	recordReply(&o, reply, err)
	w.History.Record(o)
}

// recordReply records the result of a command on a collection.
func recordReply(o *history.Operation, reply []byte, err error) {
	if err != nil {
		o.RecordError(err)
		return
	}
	o.Outcome = history.Done
	o.Status = http.StatusOK
	n, err := strconv.ParseUint(string(reply), 10, 64)
	switch {
	case o.Kind == Pop && reply == nil:
		o.Outcome = history.Absent
	case err != nil:
		o.Note = fmt.Sprintf("unexpected reply %.40q", reply)
	case o.Kind != Insert:
		o.Value = n
	case n == 0:
		o.Note = "the member existed already, so the command was applied twice"
	}
}

// Final reads the collections through a node, for Check. It maps each key to its
// members, or to the score for the sorted set.
func (w *Workload) Final(node int) (map[string][]uint64, error) {
	final := make(map[string][]uint64)
	for key, args := range map[string][]string{
		hashKey: {"HKEYS"}, setKey: {"SMEMBERS"}, listKey: {"LRANGE", "0", "-1"}, sortedSetKey: {"ZSCORE", "count"},
	} {
		reply, err := w.Nodes[node].Do(append([]string{args[0], w.Prefix + key}, args[1:]...)...)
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
