package redis

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/replication"
)

// tracer records when the operations of a coordinator start and finish.
type tracer struct {
	*cluster
	mu     sync.Mutex // guards events
	events []string
}

// trace records the start of an operation, and returns a function that records its end.
func (tr *tracer) trace(op string, keys ...string) (finish func()) {
	add := func(format string) {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.events = append(tr.events, fmt.Sprintf(format, op, strings.Join(keys, ",")))
	}
	add("<%s:%s")
	return func() { add("%s:%s>") }
}

func (tr *tracer) GetAll(ctx context.Context, keys []string, level replication.Level) []replication.Result {
	defer tr.trace("get", keys...)()
	return tr.cluster.GetAll(ctx, keys, level)
}

func (tr *tracer) WriteAll(ctx context.Context, records []replication.Record, level replication.Level) []replication.Result {
	var keys []string
	for _, r := range records {
		keys = append(keys, r.Key)
	}
	defer tr.trace("put", keys...)()
	return tr.cluster.WriteAll(ctx, records, level)
}

func (tr *tracer) Update(
	ctx context.Context, key string, level replication.Level, change func(replication.Record) (replication.Record, bool),
) (replication.Receipt, error) {
	defer tr.trace("update", key)()
	return tr.cluster.Update(ctx, key, level, change)
}

func TestOperationsRunInCommandOrder(t *testing.T) {
	for sent, want := range map[string]string{
		"set lock 1 NX|get n":   "update:lock get:n",
		"set n 1|del lock":      "put:n update:lock",
		"set mine 1|get theirs": "put:mine get:theirs",
		"get theirs|set mine 1": "get:theirs put:mine",
		"get a|get b|mget c d|set a 1|mset b 1 c 1|setex d 9 1": "get:a,b,c,d put:a,b,c,d",
		"get a|echo x|get b":    "get:a,b",
		"set a 1|get b|set a 2": "put:a get:b put:a",
		"get a|get b|set a 1":   "get:a,b put:a",
		"set a 1|get a|set b 1": "put:a put:b",
		"set a 1|get a|get b":   "put:a get:b",
		"set a 1|mget a b":      "put:a get:a,b",
		`incr a|eval_ro "redis.call('get', 'b')" 1 b|eval "redis.call('get', 'c')" 1 c`: "update:a get:b update:c",
		"multi|getset data 1|set flag 1|exec":                                           "update:data put:flag",
		"multi|set a 1|set b 1|exec":                                                    "put:a put:b",
		"multi|get a|get b|exec":                                                        "get:a get:b",
		"multi|incr a|expire a 9|incr b|expire b 9|incr a|exec":                         "update:a update:b update:a",
		"set x 1|multi|mset a 1 b 1|set a 2|exec|set c 1|set d 1":                       "put:x put:a,b put:a put:c,d",
		"watch a|multi|get a|set a 1|incr a|exec|set b 1|set c 1 0":                     "update:a put:b update:c",
	} {
		tr := &tracer{cluster: newCluster()}
		client := tr.start(t, func(c *Config) { c.Coordinator = tr }).dial()
		commands := strings.Split(sent, "|")
		client.send(commands...)
		for range commands {
			client.reply()
		}
		var sequential []string
		for op := range strings.FieldsSeq(want) {
			sequential = append(sequential, "<"+op, op+">")
		}
		tr.mu.Lock()
		if !slices.Equal(tr.events, sequential) {
			t.Errorf("%s: got %s, want %s", sent, tr.events, sequential)
		}
		tr.mu.Unlock()
	}
}

// rendezvous is a coordinator whose updates wait for each other.
type rendezvous struct {
	*cluster
	arrived sync.WaitGroup
}

func (r *rendezvous) Update(
	ctx context.Context, key string, level replication.Level, change func(replication.Record) (replication.Record, bool),
) (replication.Receipt, error) {
	r.arrived.Done()
	r.arrived.Wait()
	return r.cluster.Update(ctx, key, level, change)
}

func TestConsecutiveUpdatesInAPipelineRunConcurrently(t *testing.T) {
	r := &rendezvous{cluster: newCluster()}
	r.arrived.Add(3)
	client := r.start(t, func(c *Config) { c.Coordinator = r }).dial()
	client.want("incr a", "1", "incr b", "1", "expire a 9", "1", "del c", "0")
}

func TestTransactionStopsAtAFailedWrite(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	failWith := func(written replication.Written) {
		c.setFails(func(_, key string) error {
			if key != "data" {
				return nil
			}
			return &replication.QuorumError{Op: "put", Need: 2, Alive: 1, Known: 3, Written: written}
		})
	}
	failWith(replication.WrittenNo)
	client.want("multi", "OK", "set data 1", "QUEUED", "set flag 1", "QUEUED", "exec", "-TRYAGAIN...")
	failWith(replication.WrittenUnknown)
	client.want("multi", "OK", "set first 1", "QUEUED", "set data 1", "QUEUED", "set flag 1", "QUEUED", "flushall", "QUEUED")
	client.send("exec")
	if got := client.reply(); !strings.HasPrefix(got, "[OK -ERR") || strings.Count(got, unserved+"not executed") != 2 {
		t.Errorf("got %s, want OK, an error, and two skipped commands", got)
	}
	client.want("mget first flag", `["1" nil]`)
	// As in Redis, an invalid command does not stop the transaction.
	client.want("multi", "OK", "setex a 0 1", "QUEUED", "set flag 1", "QUEUED", "exec", "[-ERR invalid expire...", "get flag", `"1"`)
}
