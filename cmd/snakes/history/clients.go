package history

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/sleep"
)

const (
	// ClientTimeout is how long a client waits for a response. Nodes respond within a second when
	// another node fails; the rest allows for a busy machine.
	ClientTimeout = 2 * time.Second
	// keysPerSetting is the number of keys per setting. It is small, so that clients contend.
	keysPerSetting = 6
	// onceKeys is the number of keys that PutOnce writes. DeleteOnce deletes half of them.
	onceKeys = 8
	// plainPerNode is the default of Clients.Each.
	plainPerNode = 2
	// broadShare is the share of requests that go to the Broad keys, in quarters.
	broadShare = 3
	// turn is how long clients use one setting before they choose the next.
	turn = 500 * time.Millisecond
)

// Clients write, delete and read a few keys through all nodes, and record the results. Each client
// uses one node, so that the other clients continue when that node hangs.
type Clients struct {
	History *History
	Nodes   []Endpoint
	// Prefix is the prefix of all keys.
	Prefix string
	// RedisPrefix is what HTTP clients prepend to a key of Redis clients, such as "0/".
	RedisPrefix string
	// Plain lists the settings of most clients by their letters, and Mixed those of one more client
	// per node. A repeated letter is chosen more often. Clients with the same list use the same
	// setting at the same time, because ordering bugs need contention.
	Plain, Mixed string
	// HasCounter adds a client per node that only increments one key over HTTP. On a mixed key, the
	// next write usually hides an increment that was applied twice.
	HasCounter bool
	// Each is the number of clients with Plain settings per node; 0 means 2.
	Each int
	// Broad, unless 0, is the number of keys per setting. A few keys still get a quarter of the
	// requests. Values then have any size, and three of four requests are puts.
	Broad int
	// Misuse, if not nil, returns a query and a header that make a PUT invalid. Nodes must reject it.
	Misuse func(random *rand.Rand, query string) (string, http.Header)
	// Rest returns how long a client pauses after an operation.
	Rest func(*rand.Rand, Operation) time.Duration
	Seed uint64

	end  context.CancelFunc
	work sync.WaitGroup
	// pending counts the requests without a response, including those whose client timed out.
	pending atomic.Int32
	// seen maps each key with conditional writes to the last Operation that showed its value. All
	// clients share it, so that several try to replace the same value.
	seen sync.Map
}

// Pending returns the number of requests without a response. A write may still take effect after
// its client has timed out.
func (c *Clients) Pending() int { return int(c.pending.Load()) }

// Start runs the clients until Stop is called.
func (c *Clients) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	c.end = cancel
	lists := append(slices.Repeat([]string{c.Plain}, cmp.Or(c.Each, plainPerNode)), c.Mixed)
	if c.HasCounter {
		lists = append(lists, "i")
	}
	id := 0
	for node := range c.Nodes {
		for _, letters := range lists {
			client := id
			c.work.Go(func() { c.runClient(ctx, client, node, letters) })
			id++
		}
	}
}

// Stop stops the clients and waits for them. Requests that timed out may still be pending.
//
// Stop also closes the idle connections of Nodes, which other goroutines must not be using.
// net/http treats a connection as idle just before it delivers a response without a body, and
// closing it then fails that request.
func (c *Clients) Stop() {
	c.end()
	c.work.Wait()
	for _, n := range c.Nodes {
		n.HTTP.CloseIdleConnections()
		if n.Redis != nil {
			n.Redis.Close()
		}
	}
}

// runClient sends requests to one node until ctx is done. letters lists its settings.
func (c *Clients) runClient(ctx context.Context, client, node int, letters string) {
	random := rand.New(rand.NewPCG(c.Seed, uint64(client)))
	for ctx.Err() == nil {
		turns := rand.New(rand.NewPCG(c.Seed, uint64(c.History.Now()/turn)))
		letter := letters[turns.IntN(len(letters))]
		o := c.doOne(client, node, Settings[string(letter)], random)
		_ = sleep.For(ctx, c.Rest(random, o)) // the loop checks ctx
	}
}

// PutOnce writes the keys that are written once.
func (c *Clients) PutOnce() {
	for i := range onceKeys {
		c.Send(Operation{Kind: Put, Key: c.onceKey(i), Node: i % len(c.Nodes)})
	}
}

// DeleteOnce deletes half of the keys of PutOnce through the given nodes.
func (c *Clients) DeleteOnce(nodes []int) {
	for i := 1; i < onceKeys && len(nodes) > 0; i += 2 {
		c.Send(Operation{Kind: Remove, Key: c.onceKey(i), Node: nodes[i%len(nodes)]})
	}
}

func (c *Clients) onceKey(i int) string { return fmt.Sprintf("%sonce%d", c.Prefix, i) }

// Send performs and records an additional operation over HTTP at the default level. Its Setting
// must be that of the key; empty means "d".
func (c *Clients) Send(o Operation) Operation {
	o.Client = -1
	o.Setting = cmp.Or(o.Setting, "d")
	return c.record(o, func(method, body string) Response {
		return c.Nodes[o.Node].Request(method, c.pathOf(o), body, nil)
	})
}

// pathOf returns the HTTP path of the key of an operation.
func (c *Clients) pathOf(o Operation) string {
	if s := Settings[o.Setting]; s.Redis || s.Mixed {
		return "/" + c.RedisPrefix + o.Key
	}
	return "/" + o.Key
}

// doOne sends one request and records it.
func (c *Clients) doOne(client, node int, s Setting, random *rand.Rand) Operation {
	o := Operation{Client: client, Node: node, Setting: s.Letter}
	if s.Mixed {
		return c.doMixed(o, random)
	}
	o.Key = c.drawKey(s.Letter, random)
	if s.Redis {
		return c.doRedis(o, s.Counts, random)
	}
	if s.Counts {
		return overHTTP(Add, "?add=1")(c, o)
	}
	var query string
	var header http.Header
	n := random.IntN(40)
	if c.Broad > 0 && n%2 == 0 {
		n = 21 // more puts, so that the journal soon starts new segments
	}
	switch {
	case n < 18:
		o.Kind = Get
		query = s.R
		if s.Letter == "d" && n < 3 {
			o.Key = c.onceKey(random.IntN(onceKeys))
		}
	case n < 21:
		o.Kind = Remove
		query = s.W
	default:
		o.Kind = Put
		query = s.W
		if n == 39 && c.Misuse != nil {
			query, header = c.Misuse(random, query)
		} else if seen, known := c.seen.Load(o.Key); known && n > 23 {
			last := seen.(Operation)
			o.Conditional = true
			o.Expected = last.Value
			o.After = last.Version
			header = o.precondition()
		}
	}
	o = c.record(o, func(method, body string) Response {
		return c.Nodes[node].Request(method, c.pathOf(o)+query, body, header)
	})
	if s.Conditional && o.Kind != Remove && o.Answered() {
		c.seen.Store(o.Key, o)
	}
	return o
}

// doRedis sends one command of the Redis protocol and records it.
func (c *Clients) doRedis(o Operation, counts bool, random *rand.Rand) Operation {
	n := random.IntN(20)
	switch {
	case counts:
		o.Kind = Add
	case n < 10:
		o.Kind = Get
	case n == 10:
		o.Kind = Remove
	default:
		o.Kind = Put
	}
	return c.record(o, func(method, body string) Response {
		return c.Nodes[o.Node].askRedis(method, o.Key, body, n < 5)
	})
}

// drawKey returns a random key of a setting.
func (c *Clients) drawKey(letter string, random *rand.Rand) string {
	number := random.IntN(keysPerSetting)
	if Settings[letter].Counts {
		return c.Prefix + letter + counted
	}
	if c.Broad > 0 {
		letter = "any" + letter // see sizeOf
		if random.IntN(4) < broadShare {
			number = random.IntN(c.Broad)
		}
	}
	return fmt.Sprintf("%s%s%d", c.Prefix, letter, number)
}

// record sends the request of o with ask, waits for at most ClientTimeout, and records the result.
func (c *Clients) record(o Operation, ask func(method, body string) Response) Operation {
	return c.History.Do(o, func(method, body string) Response {
		return c.await(func() Response { return ask(method, body) })
	})
}

// errPatience is the error of an operation whose client timed out.
var errPatience = fmt.Errorf("no response within %v", ClientTimeout)

// await calls ask and waits for at most ClientTimeout. After a timeout the request stays pending,
// because a node that has received it may still execute it.
func (c *Clients) await(ask func() Response) Response {
	answers := make(chan Response, 1)
	c.pending.Add(1)
	go func() {
		a := ask()
		c.pending.Add(-1)
		answers <- a
	}()
	select {
	case a := <-answers:
		return a
	case <-time.After(ClientTimeout):
	}
	select {
	case a := <-answers: // this process was delayed, and the response has arrived
		return a
	default:
		return Response{Err: errPatience}
	}
}
