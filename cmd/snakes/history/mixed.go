package history

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
)

const (
	// valueSpacing is the distance between the numbers that are written to mixed keys. It exceeds
	// the number of increments in a history, so every number identifies the write that it derives
	// from.
	valueSpacing = 1_000_000
	// maxThinkTime is the longest pause that a client sometimes makes before a request on a mixed
	// key. Without it, all clients of a paused node are blocked before other nodes have written
	// anything.
	maxThinkTime = 30 * time.Millisecond
	// headStart is roughly how long a node takes to send the first messages of an update.
	headStart = 10 * time.Millisecond
	// atQuorum lets a write finish while a node is paused. The default level waits for that node.
	atQuorum = "?w=quorum"
)

// mixedRequest is one way to use a mixed key.
type mixedRequest struct {
	// weight is the relative frequency.
	weight int
	// redis is true if the request needs the Redis protocol, and update if its effect depends on
	// the current value.
	redis, update bool
	// send performs and records the request. o has its client, node, key and setting.
	send func(c *Clients, o Operation) Operation
}

// mixedRequests are the requests of the mixed setting.
var mixedRequests = []mixedRequest{
	{weight: 2, send: overHTTP(Get, "")},
	{weight: 1, send: overHTTP(Put, "")},
	{weight: 3, send: overHTTP(Put, atQuorum)},
	{weight: 1, send: overHTTP(Remove, "")},
	{weight: 1, send: overHTTP(Remove, atQuorum)},
	{weight: 5, update: true, send: (*Clients).addAfterRemotePut},
	{weight: 2, update: true, send: overHTTP(Add, "?add=1")},
	{weight: 1, update: true, send: (*Clients).putIfMatch},
	{weight: 1, redis: true, send: overRedis(Get, false)},
	{weight: 2, redis: true, send: overRedis(Put, false)},
	{weight: 2, redis: true, update: true, send: overRedis(Add, false)},
	{weight: 3, redis: true, update: true, send: overRedis(Take, false)},
	{weight: 2, redis: true, update: true, send: overRedis(Put, true)},
	{weight: 1, redis: true, update: true, send: afterRejectedSet(Add, false)},
	{weight: 1, redis: true, update: true, send: afterRejectedSet(Put, true)},
	{weight: 2, redis: true, update: true, send: (*Clients).watchAndExec},
	{weight: 1, redis: true, update: true, send: (*Clients).watchAcrossWrites},
}

// doMixed sends a random request that the client's node supports, and records it.
func (c *Clients) doMixed(o Operation, random *rand.Rand) Operation {
	if random.IntN(4) == 0 {
		time.Sleep(time.Duration(random.Int64N(int64(maxThinkTime))))
	}
	e := c.Nodes[o.Node]
	var chosen mixedRequest
	total := 0
	for _, r := range mixedRequests {
		if r.redis && e.Redis == nil {
			continue
		}
		total += r.weight
		if random.IntN(total) < r.weight {
			chosen = r
		}
	}
	home := o.Node
	if !chosen.update {
		home = random.IntN(len(c.Nodes))
	}
	o.Key = c.mixedKey(home)
	return chosen.send(c, o)
}

// mixedKey returns the current key that the given node updates. Each turn has new keys, which keeps
// their histories short enough to be checked.
//
// In every third turn all nodes share one key. Otherwise each node updates its own key, because
// competing proposers would force it to repeat a round that has become stale, which hides bugs.
func (c *Clients) mixedKey(home int) string {
	number := c.History.Now() / turn
	if number%3 == 0 {
		return fmt.Sprintf("%sm%s%d", c.Prefix, counted, number)
	}
	return fmt.Sprintf("%sm%s%dn%d", c.Prefix, counted, number, home)
}

func overHTTP(k Kind, query string) func(*Clients, Operation) Operation {
	return func(c *Clients, o Operation) Operation {
		o.Kind = k
		o.Via = "HTTP"
		return c.record(o, func(method, body string) Response {
			a := c.Nodes[o.Node].Request(method, c.pathOf(o)+query, body, nil)
			a.unversioned = k == Add
			return a
		})
	}
}

// addAfterRemotePut starts an increment, writes the key through another node while that is in
// progress, and then sends a second increment. The second must see the write, although the first
// may not.
func (c *Clients) addAfterRemotePut(o Operation) Operation {
	var first sync.WaitGroup
	defer first.Wait()
	add := overHTTP(Add, "?add=1")
	first.Go(func() { add(c, o) })
	time.Sleep(headStart)
	remote := o
	remote.Node = (o.Node + 1) % len(c.Nodes)
	overHTTP(Put, atQuorum)(c, remote)
	return add(c, o)
}

// putIfMatch reads the key over HTTP and replaces the version that it found.
func (c *Clients) putIfMatch(o Operation) Operation {
	read := overHTTP(Get, "")(c, o)
	if !read.Answered() {
		return read
	}
	o.Kind = Put
	o.Via = "HTTP"
	o.Conditional = true
	o.Expected = read.Value
	o.After = read.Version
	return c.record(o, func(method, body string) Response {
		return c.Nodes[o.Node].Request(method, c.pathOf(o), body, o.precondition())
	})
}

// overRedis returns a request that consists of one command. ifAbsent makes a Put a SET NX.
func overRedis(k Kind, ifAbsent bool) func(*Clients, Operation) Operation {
	return func(c *Clients, o Operation) Operation {
		o.Kind = k
		o.Via = "Redis"
		o.Conditional = ifAbsent
		return c.record(o, func(_, value string) Response {
			return o.answerOfReply(c.Nodes[o.Node].Do(o.command(value)...))
		})
	}
}

// errAccepted reports a SET that should have been rejected.
var errAccepted = errors.New("SET with EX 0 was accepted")

// afterRejectedSet is overRedis for a command that follows an invalid SET in one pipeline. The
// rejected SET must not affect it.
func afterRejectedSet(k Kind, ifAbsent bool) func(*Clients, Operation) Operation {
	return func(c *Clients, o Operation) Operation {
		o.Kind = k
		o.Via = "a pipeline after a rejected SET"
		o.Conditional = ifAbsent
		return c.record(o, func(_, value string) Response {
			var invalid error
			a := o.answerOfReply(c.Nodes[o.Node].withConn(func(conn *redis.Conn) ([]byte, error) {
				pipeline := redis.AppendCommand(nil, "SET", o.Key, "0", "EX", "0")
				if _, err := conn.Write(redis.AppendCommand(pipeline, o.command(value)...)); err != nil {
					return nil, err
				}
				if _, err := conn.ReadReply(); err == nil {
					invalid = errAccepted
				} else if !isRefusal(err) {
					return nil, err
				}
				return conn.ReadReply()
			}))
			a.invalid = errors.Join(a.invalid, invalid)
			return a
		})
	}
}

// watchAndExec runs WATCH, GET, MULTI, SET and EXEC on one connection. It records the GET, and the
// rest as a put on the condition that the key still has the value that the GET returned.
func (c *Clients) watchAndExec(o Operation) Operation { return c.transact(o, nil) }

// watchAcrossWrites watches a deleted key, and creates, reads and deletes it before the EXEC. The
// transaction must abort, although the key is missing at both ends.
func (c *Clients) watchAcrossWrites(o Operation) Operation {
	overHTTP(Remove, atQuorum)(c, o)
	return c.transact(o, func() Operation {
		overHTTP(Put, atQuorum)(c, o)
		defer overHTTP(Remove, atQuorum)(c, o)
		return overRedis(Get, false)(c, o)
	})
}

// transact is watchAndExec with further requests before the MULTI, unless between is nil. between
// returns a read of the key, whose value the condition then refers to.
func (c *Clients) transact(o Operation, between func() Operation) Operation {
	e := c.Nodes[o.Node]
	watching := make(chan *redis.Conn, 1) // gets the connection, or nil, when the GET has finished
	get := o
	get.Kind = Get
	get.Via = "GET after WATCH"
	read := c.record(get, func(string, string) Response {
		conn, reply, err := e.watch(o.Key)
		watching <- conn
		return get.answerOfReply(reply, err)
	})
	if read.Answered() && between != nil {
		read = between()
	}
	if !read.Answered() {
		go func() { // the request may still be pending
			if conn := <-watching; conn != nil {
				_ = conn.Close() // nothing was written
			}
		}()
		return read
	}
	write := o
	write.Kind = Put
	write.Via = "WATCH and EXEC"
	write.Conditional = true
	write.Expected = read.Value
	return c.record(write, func(_, value string) Response { return e.exec(<-watching, write.Key, value) })
}

// watch sends WATCH and GET, and returns the connection with the GET's reply.
func (e Endpoint) watch(key string) (*redis.Conn, []byte, error) {
	conn, err := e.takeConn()
	if err != nil {
		return nil, nil, err
	}
	reply, err := conn.Do("WATCH", key)
	if err == nil {
		reply, err = conn.Do("GET", key)
	}
	if err != nil {
		_ = conn.Close() // it may still be watching the key
		return nil, nil, err
	}
	return conn, reply, nil
}

// exec sets the key that conn is watching in a transaction, and releases conn.
func (e Endpoint) exec(conn *redis.Conn, key, value string) Response {
	_, err := conn.Do("MULTI")
	if err == nil {
		_, err = conn.Do("SET", key, value)
	}
	if err != nil {
		_ = conn.Close() // which discards the transaction
		return Response{Err: err, unsent: true}
	}
	reply, err := conn.Do("EXEC")
	if err != nil {
		_ = conn.Close() // its state is unknown
		return answerOfError(err)
	}
	e.Redis.put(conn)
	if reply == nil {
		return Response{Status: http.StatusPreconditionFailed}
	}
	return Response{Status: http.StatusCreated, unversioned: true}
}

// command returns the Redis command for an operation on a mixed key. SET NX has the option GET, so
// that a failure shows which value prevented it.
func (o Operation) command(value string) []string {
	switch {
	case o.Kind == Put && o.Conditional:
		return []string{"SET", o.Key, value, "NX", "GET"}
	case o.Kind == Put:
		return []string{"SET", o.Key, value}
	case o.Kind == Add:
		return []string{"INCR", o.Key}
	case o.Kind == Take:
		return []string{"GETDEL", o.Key}
	}
	return []string{"GET", o.Key}
}

// answerOfReply translates the reply to o.command into the equivalent HTTP response.
func (o Operation) answerOfReply(reply []byte, err error) Response {
	a := Response{Status: http.StatusOK, Body: string(reply), unversioned: true}
	switch {
	case err != nil:
		return answerOfError(err)
	case o.Kind == Put && o.Conditional && reply != nil:
		a.Status = http.StatusPreconditionFailed
		a.existing, a.invalid = NumberOf(o.Key, a.Body)
	case o.Kind == Put:
		a.Status = http.StatusCreated
	case reply == nil:
		a.Status = http.StatusNotFound
	}
	return a
}
