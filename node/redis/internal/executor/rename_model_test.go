package executor

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// This file runs the real rename on linearizable in-memory keys, in every interleaving with other clients.
// An interruption stops a rename between two steps, so a property of every intermediate state also holds
// after an interruption.

// model is the state of one interleaving.
type model struct {
	ignoresLocks bool
	records      map[string]replication.Record
	writes       int64
	commands     []*modelCommand
	steps        []string
	isRedundant  bool // a rename found its keys locked, which is the same as starting later
}

// modelCommand is a command with its reply. start and end count steps.
type modelCommand struct {
	args       []string
	reply      string
	start, end int
}

func (m *model) write(key string, r replication.Record, isPlain bool) replication.Receipt {
	m.writes++
	r.Version = version.Version{Timestamp: version.Timestamp{Wall: 1000 * m.writes}}
	if isPlain {
		r.Version = r.Version.AsRoot(version.Timestamp{})
	}
	m.records[key] = r
	return replication.Receipt{Version: r.Version}
}

func (m *model) values() map[string]string {
	values := make(map[string]string)
	for key, r := range m.records {
		if hasValue(r) && key != renameLocksKey {
			values[key] = string(r.Value)
		}
	}
	return values
}

// modelClient is a connection, and the coordinator that it uses. It yields before each step.
type modelClient struct {
	Coordinator // nil, for the methods that a rename does not call
	*model
	yield   func(struct{}) bool
	command *modelCommand
}

var errModelStopped = errors.New("the interleaving is redundant")

func (c *modelClient) step(key string) (proceed bool) {
	if !c.yield(struct{}{}) {
		return false
	}
	c.steps = append(c.steps, fmt.Sprint(c.command.args, " at ", key))
	c.command.end = len(c.steps)
	if c.command.start == 0 {
		c.command.start = len(c.steps)
	}
	return true
}

func (c *modelClient) Lookup(key string) (replication.Meta, error) { return c.records[key].Meta(), nil }

func (c *modelClient) Get(_ context.Context, key string, _ replication.Level) (r replication.Record, _ replication.Receipt, _ error) {
	if !c.step(key) || !hasValue(c.records[key]) {
		return r, replication.Receipt{}, replication.ErrNotFound
	}
	return c.records[key], replication.Receipt{}, nil
}

func (c *modelClient) Update(_ context.Context, u access.Update) (replication.Receipt, error) {
	if !c.step(u.Key) {
		return replication.Receipt{}, errModelStopped
	}
	next, write := u.Change(c.records[u.Key])
	if !write {
		return replication.Receipt{}, new(replication.ConditionError)
	}
	return c.write(u.Key, next, false), nil
}

type modelLocks struct{ *modelClient }

func (l modelLocks) Update(ctx context.Context, key string, _ replication.Level, change access.Change) (replication.Receipt, error) {
	if l.ignoresLocks {
		return replication.Receipt{}, nil
	}
	receipt, err := l.modelClient.Update(ctx, access.Update{Key: key, Change: change})
	l.isRedundant = l.isRedundant || isNoOp(err)
	return receipt, err
}

func (c *modelClient) execute(line string) (reply string) {
	args := strings.Fields(line)
	c.command = &modelCommand{args: args}
	c.commands = append(c.commands, c.command)
	if !strings.HasPrefix(line, "rename") {
		c.step(args[1])
		values := c.values()
		c.command.reply = applyAtomically(values, args)
		if value, exists := values[args[1]]; exists || hasValue(c.records[args[1]]) {
			c.write(args[1], replication.Record{Value: []byte(value), Deleted: !exists}, args[0] == "set")
		}
		return c.command.reply
	}
	var result resp.Reply
	clock := command.Clock{Now: func() (time.Time, bool) { return time.Now(), true }}
	r := rename{
		Config: &Config{Coordinator: c, Store: c, Internal: modelLocks{c}, Clock: clock},
		task:   &task{key: args[2], steps: []Step{{Reply: &result}}}, source: args[1], ifAbsent: args[0] == "renamenx",
	}
	switch err := r.lockAndMove(context.Background()); {
	case r.task.hasPartlyWritten:
		c.command.reply = "interrupted"
	case err != nil:
		c.command.reply = err.Error()
	}
	return c.command.reply
}

// applyAtomically executes a command as Redis would. The reply is empty unless a rename fails.
func applyAtomically(values map[string]string, args []string) (reply string) {
	key := args[1]
	switch {
	case args[0] == "set":
		values[key] = args[2]
	case args[0] == "append":
		values[key] += args[2]
	case args[0] == "del":
		delete(values, key)
	case values[key] == "":
		return errNoSuchKey.Error()
	case args[0] == "renamenx" && values[args[2]] != "":
		return errDestinationExists.Error()
	default:
		values[args[2]] = values[key]
		delete(values, key)
	}
	return ""
}

// isLinearizable reports whether some order of the commands explains their replies and the final values.
func isLinearizable(values, final map[string]string, commands []*modelCommand) bool {
	for i, c := range commands {
		if slices.ContainsFunc(commands, func(other *modelCommand) bool { return other.end < c.start }) {
			continue
		}
		next := maps.Clone(values)
		fits := c.reply == errRenameOvertaken.Error() || applyAtomically(next, c.args) == c.reply
		if fits && isLinearizable(next, final, slices.Delete(slices.Clone(commands), i, i+1)) {
			return true
		}
	}
	return len(commands) == 0 && maps.Equal(values, final)
}

type scenario struct {
	// clients are separated by "|", and the commands of one client by ",". Keys a and b hold A and B.
	clients string
	// kept are the letters that some key must contain at all times once they have been written.
	kept string
	// mayStop allows the error for a destination that was updated while the source changed too.
	mayStop bool
}

// run executes the interleaving that starts with the given choices. It returns all its choices, each as the
// number of alternatives that remain, and describes a violation if there is one.
func (s scenario) run(choices []int, ignoresLocks bool) (_ []int, violation string) {
	m := &model{ignoresLocks: ignoresLocks, records: make(map[string]replication.Record)}
	m.write("a", replication.Record{Value: []byte("A")}, true)
	m.write("b", replication.Record{Value: []byte("B")}, true)
	initial := m.values()
	var running []func() (struct{}, bool)
	for lines := range strings.SplitSeq(s.clients, "|") {
		next, stop := iter.Pull(func(yield func(struct{}) bool) {
			c := &modelClient{model: m, yield: yield}
			for line := range strings.SplitSeq(lines, ",") {
				c.execute(strings.TrimSpace(line))
			}
		})
		defer stop()
		next()
		running = append(running, next)
	}
	for step := 0; len(running) > 0; step++ {
		if step == len(choices) {
			choices = append(choices, len(running)-1)
		}
		before := fmt.Sprint(m.values())
		if _, more := running[choices[step]](); !more {
			running = slices.Delete(running, choices[step], choices[step]+1)
		}
		if m.isRedundant {
			return choices, ""
		}
		for _, letter := range s.kept {
			if strings.ContainsRune(before, letter) && !strings.ContainsRune(fmt.Sprint(m.values()), letter) {
				return choices, fmt.Sprintf("%c is lost after %q", letter, m.steps)
			}
		}
	}
	hasStopped := slices.ContainsFunc(m.commands, func(c *modelCommand) bool { return c.reply == "interrupted" })
	if hasStopped && s.mayStop || isLinearizable(initial, m.values(), m.commands) {
		return choices, ""
	}
	return choices, fmt.Sprintf("no order explains %v after %q", m.values(), m.steps)
}

// explore runs all interleavings until it finds a violation.
func (s scenario) explore(t *testing.T, ignoresLocks bool) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		var choices []int
		for count := 1; ; count++ {
			choices, violation = s.run(choices, ignoresLocks)
			for len(choices) > 0 && choices[len(choices)-1] == 0 {
				choices = choices[:len(choices)-1]
			}
			if violation != "" || len(choices) == 0 {
				t.Logf("%s: %d interleavings", s.clients, count)
				return
			}
			choices[len(choices)-1]--
		}
	})
	return violation
}

func TestRenameInEveryInterleaving(t *testing.T) {
	for _, s := range []scenario{
		{clients: "rename a c, set c X | rename a c | rename a c", kept: "X"},
		{clients: "rename a c, del c | rename a c, del c | rename a c, del c"},
		{clients: "rename a b | rename a b | rename a b | del a"},
		{clients: "rename a c | rename a d | renamenx a e | append a X", kept: "AX"},
		{clients: "rename a b | rename b a"},
		{clients: "rename a c | rename c d | del a"},
		{clients: "rename a c | rename b c | del a | del b"},
		{clients: "renamenx a c | renamenx b c", kept: "AB"},
		{clients: "rename a c | rename b d", kept: "AB"},
		{clients: "rename a c | del a, del c"},
		{clients: "rename a b | del a | set b X"},
		{clients: "rename a b | set a X | set b Y"},
		{clients: "rename a b | append b X, append b Y", kept: "A"},
		{clients: "rename a b | append a X, append a Y", kept: "AXY"},
		{clients: "rename a b | append a X, append a Y, append a Z", kept: "AXY"}, // Z may follow the last copy
		{clients: "renamenx a c | append a X | append c Y", kept: "AXY", mayStop: true},
		{clients: "renamenx a c | del a | append c Y", kept: "Y", mayStop: true},
	} {
		if violation := s.explore(t, false); violation != "" {
			t.Errorf("%s: %s", s.clients, violation)
		}
	}
}

func TestRenameModelFailsWithoutLocks(t *testing.T) {
	for _, clients := range []string{"rename a c, set c X | rename a c | rename a c", "rename a b | rename b a"} {
		if (scenario{clients: clients}).explore(t, true) == "" {
			t.Errorf("%s: found no violation", clients)
		}
	}
}

func TestLockOfAnInterruptedRenameOutlastsItsDeadlineAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &model{records: make(map[string]replication.Record)}
		m.write("a", replication.Record{Value: []byte("A")}, true)
		crashing := &modelClient{model: m, yield: func(struct{}) bool { return len(m.steps) == 0 }}
		crashing.execute("rename a b")
		c := &modelClient{model: m, yield: func(struct{}) bool { return true }}
		time.Sleep(replication.RequestTimeout - maxLockWait)
		for _, want := range []string{errRenameLocked.Error(), ""} {
			if got := c.execute("rename a c"); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		if locks := m.records[renameLocksKey].Value; len(locks) > 0 {
			t.Errorf("locks remain: %x", locks)
		}
	})
}
