package history

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/sleep"
)

const (
	listCount    = 5
	accountCount = 10
	// elementBytes is so large that the collections soon have several pages.
	elementBytes = 1000
	// finalBatch is the number of elements that one script of the final read returns.
	finalBatch = 100

	transferScript = `local from, to = redis.call('get', KEYS[1]) or 0, redis.call('get', KEYS[2]) or 0
		redis.call('set', KEYS[1], from - ARGV[1])
		return redis.call('set', KEYS[2], to + ARGV[1])`
	scratchScript = `for i = 1, 20 do redis.call('hset', KEYS[1], i .. ':' .. ARGV[1], string.rep('x', 1000)) end
		if redis.call('hlen', KEYS[1]) > 60 then redis.call('del', KEYS[1]) end`
	// finalScript returns the ids in a range of a list. It negates those that are missing from the hash.
	finalScript = `local ids = redis.call('lrange', KEYS[1], ARGV[1], ARGV[2])
		for i, id in ipairs(ids) do
			id = string.match(id, '%d+')
			ids[i] = id * (2 * redis.call('hexists', KEYS[2], id) - 1)
		end
		return ids`
)

// Transactions is a workload for a database. Its clients transfer amounts between accounts whose total
// is 0, append to and read several lists at a time, and build and delete large hashes.
type Transactions struct {
	// Nodes need a [Pool] that selects the database.
	Nodes []Endpoint
	// Prefix is the prefix of all keys. No other key may start with it.
	Prefix string
	// Pause is the longest time that a client rests after a transaction. It must be positive.
	Pause time.Duration
	Seed  uint64
	// IsUnreliable, unless nil, is called after each reply. If it returns true, the outcome counts as unknown.
	IsUnreliable func() bool

	events, succeeded atomic.Int64
	end               context.CancelFunc
	work              sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	history []listTransaction
	wrong   []Violation
}

// Start runs two clients per node until Stop is called.
func (w *Transactions) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	w.end = cancel
	kinds := []func(Endpoint, *rand.Rand) error{
		w.useLists, w.useLists, w.useLists, w.useLists, w.transferByScript, w.transferByWatch, w.audit, w.useScratch,
	}
	for client := range 2 * len(w.Nodes) {
		w.work.Go(func() {
			random := rand.New(rand.NewPCG(w.Seed, uint64(client)))
			for ctx.Err() == nil {
				pause := 100 * time.Millisecond
				if err := kinds[random.IntN(len(kinds))](w.Nodes[client%len(w.Nodes)], random); err == nil {
					w.succeeded.Add(1)
					pause = time.Duration(random.Int64N(int64(w.Pause)))
				}
				_ = sleep.For(ctx, pause) // the loop checks ctx
			}
		})
	}
}

// Stop stops the clients and waits for their last commands.
func (w *Transactions) Stop() {
	w.end()
	w.work.Wait()
}

// Succeeded returns the number of successful transactions so far.
func (w *Transactions) Succeeded() int64 { return w.succeeded.Load() }

func (w *Transactions) keys(name string, count int) (keys []string) {
	for i := range count {
		keys = append(keys, w.Prefix+name+strconv.Itoa(i))
	}
	return keys
}

func (w *Transactions) lists() []string    { return w.keys("list", listCount) }
func (w *Transactions) accounts() []string { return w.keys("account", accountCount) }

// Keys returns all keys of the workload.
func (w *Transactions) Keys() []string {
	return slices.Concat(w.lists(), w.accounts(), []string{w.Prefix + "ids", w.Prefix + "scratch"})
}

func (w *Transactions) report(anomaly Anomaly, format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wrong = append(w.wrong, Violationf(anomaly, format, args...))
}

// numbers returns the integers in a reply. It skips null values.
func numbers(reply []byte, err error) (all []int64, _ error) {
	for text := range strings.FieldsSeq(string(reply)) {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return nil, err
		}
		all = append(all, n)
	}
	return all, err
}

// multi runs commands between MULTI and EXEC, and returns the reply to EXEC.
func multi(c *redis.Conn, commands ...[]string) ([]byte, error) {
	for _, args := range slices.Insert(commands, 0, []string{"MULTI"}) {
		if _, err := c.Do(args...); err != nil {
			// An error that wraps no rejection closes the connection, which discards the transaction.
			return nil, fmt.Errorf("%w: %v", ErrNotSent, err)
		}
	}
	return c.Do("EXEC")
}

func (w *Transactions) useLists(e Endpoint, random *rand.Rand) error {
	_, err := w.runOnLists(e, random.Perm(listCount)[:3], random.IntN(3))
	return err
}

// runOnLists appends a new id to the first lists, and returns the lengths of all of them.
func (w *Transactions) runOnLists(e Endpoint, lists []int, appends int) ([]int64, error) {
	t := listTransaction{id: w.events.Add(1), lists: lists, appends: appends}
	element := fmt.Sprintf("%-*d", elementBytes, t.id)
	var commands [][]string
	for _, list := range lists[:appends] {
		commands = append(commands, []string{"RPUSH", w.lists()[list], element})
	}
	for _, list := range lists[appends:] {
		commands = append(commands, []string{"LLEN", w.lists()[list]})
	}
	if appends > 0 {
		commands = append(commands, []string{"HSET", w.Prefix + "ids", fmt.Sprint(t.id), element})
	}
	results, err := numbers(e.withConn(func(c *redis.Conn) ([]byte, error) { return multi(c, commands...) }))
	switch {
	case w.IsUnreliable != nil && w.IsUnreliable():
	case err != nil:
		o := Operation{Kind: Put}
		o.RecordError(err)
		t.isRejected = o.Outcome == Refused
	case len(results) != len(commands):
		err = fmt.Errorf("EXEC returned %d results for %d commands", len(results), len(commands))
		w.report(InvalidResponse, "%v", err)
	default:
		t.lengths = results[:len(lists)]
		t.end = w.events.Add(1)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.history = append(w.history, t)
	return results, err
}

func (w *Transactions) drawTransfer(random *rand.Rand) (from, to string, amount int64) {
	order := random.Perm(accountCount)
	return w.accounts()[order[0]], w.accounts()[order[1]], 1 + random.Int64N(100)
}

func (w *Transactions) transferByScript(e Endpoint, random *rand.Rand) error {
	from, to, amount := w.drawTransfer(random)
	_, err := e.Do("EVAL", transferScript, "2", from, to, fmt.Sprint(amount))
	return err
}

func (w *Transactions) transferByWatch(e Endpoint, random *rand.Rand) error {
	from, to, amount := w.drawTransfer(random)
	_, err := e.withConn(func(c *redis.Conn) ([]byte, error) {
		_, err := c.Do("WATCH", from, to)
		var commands [][]string
		for key, change := range map[string]int64{from: -amount, to: amount} {
			var balance []int64
			if err == nil {
				balance, err = numbers(c.Do("GET", key))
			}
			commands = append(commands, []string{"SET", key, fmt.Sprint(total(balance) + change)})
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %v", ErrNotSent, err) // as in multi
		}
		return multi(c, commands...)
	})
	return err
}

func total(balances []int64) (sum int64) {
	for _, balance := range balances {
		sum += balance
	}
	return sum
}

func (w *Transactions) audit(e Endpoint, _ *rand.Rand) error {
	balances, err := numbers(e.Do(append([]string{"MGET"}, w.accounts()...)...))
	if err == nil && total(balances) != 0 {
		w.report(WrongTotal, "the balances of %saccount* add up to %d instead of 0: %v",
			w.Prefix, total(balances), balances)
	}
	return err
}

func (w *Transactions) useScratch(e Endpoint, _ *rand.Rand) error {
	_, err := e.Do("EVAL", scratchScript, "1", w.Prefix+"scratch", fmt.Sprint(w.events.Add(1)))
	return err
}

// Check reads the final state through e, after Stop, and returns all violations. After an error it returns
// those that are known so far, and can be called again.
func (w *Transactions) Check(e Endpoint) ([]Violation, error) {
	if err := w.audit(e, nil); err != nil {
		return w.wrong, err
	}
	lists := rand.Perm(listCount)
	lengths, err := w.runOnLists(e, lists, 0)
	if err != nil {
		return w.wrong, err
	}
	// A late transaction can still append, but cannot change the elements up to these lengths.
	final := make([][]int64, listCount)
	for i, list := range lists {
		for from := int64(0); from < lengths[i]; from += finalBatch {
			last := min(from+finalBatch, lengths[i]) - 1
			ids, err := numbers(e.Do("EVAL_RO", finalScript, "2", w.lists()[list], w.Prefix+"ids",
				fmt.Sprint(from), fmt.Sprint(last)))
			if err != nil {
				return w.wrong, err
			}
			final[list] = append(final[list], ids...)
		}
	}
	if err := checkSerializable(w.history, final); err != nil {
		w.report(NotSerializable, "%slist*: %v", w.Prefix, err)
	}
	return w.wrong, nil
}
