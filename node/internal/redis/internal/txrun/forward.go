package txrun

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/script"
)

// This file lets the owner of a database run the transactions of another node. Their encoding consists of the fields
// of package fields:
//
//	request: Config.Identity, kind, keys to watch, watched keys, calls: arguments, source of the script
//	result:  hold, reply, states of the keys to watch, for each call: found, missing, duration
//	reply:   kind, is a failure, missing feature, integer, text, items
//
// Each list starts with its length. See also forwardblocking.go and forwardpublish.go.

// kind is what a transaction consists of.
type kind uint64

const (
	kindCommand kind = iota + 1
	kindWatch
	kindBlock
	kindBlocking // a blocking command
	kindRetry    // the same with command.Wait.Retry
)

const (
	// maxForwardedArgs limits the arguments of a forwarded transaction, which leaves room for the source of a script.
	maxForwardedArgs = engine.MaxPortableBytes / 2
	// fieldOverhead is the most that an argument or a watched key takes in addition to its bytes.
	fieldOverhead = 24
	// minReplyRoom is the memory for replies that a connection needs to forward a transaction. It exceeds the
	// decoded results of a whole batch.
	minReplyRoom = 32 << 20
)

var (
	errBadForward = errors.New("the forwarded transaction or its result is invalid")
	errLargeReply = errors.New("the reply is too large to be returned to another node")
	errNeedsEnv   = errors.New("the command must run on the node of its client")
)

// makePortable lets other nodes run t, unless it is large or has a command that needs the connection. keys are
// those that t watches or waits for.
func (t *transaction) makePortable(k kind, keys ...string) {
	t.kind = k
	size := t.requestBytes
	for _, c := range t.calls {
		if c.Command.Apply == nil && c.Command.Transact == nil && c.Script == nil {
			return
		}
		size += int64(len(c.Args)) * fieldOverhead
	}
	for _, key := range keys {
		size += int64(len(key)) + fieldOverhead
	}
	for key := range t.watches {
		size += int64(len(key)) + fieldOverhead
	}
	if size <= maxForwardedArgs {
		t.Portable = t
	}
}

// CanForward implements engine.Portable.
func (t *transaction) CanForward() bool {
	return t.executor.Pipeline.Replies.Available() >= minReplyRoom
}

// AppendRequest implements engine.Portable.
func (t *transaction) AppendRequest(b []byte) []byte {
	start := len(b)
	b = fields.AppendNumbers(fields.Append(b, t.executor.Identity), uint64(t.kind), uint64(len(t.keysToWatch)))
	for _, key := range t.keysToWatch {
		b = fields.Append(b, key)
	}
	b = fields.AppendNumbers(b, uint64(len(t.watches)))
	for key, state := range t.watches {
		b = state.Append(fields.Append(b, key))
	}
	b = fields.AppendNumbers(b, uint64(len(t.calls)))
	for _, c := range t.calls {
		b = appendArgs(b, c.Args)
		source := ""
		if c.Command.Has(command.ByHash) && len(b)-start < maxForwardedArgs {
			source = c.Script.SourceToForward()
		}
		b = fields.Append(b, source)
	}
	return t.appendPublishing(b)
}

func appendArgs(b []byte, args [][]byte) []byte {
	b = fields.AppendNumbers(b, uint64(len(args)))
	for _, arg := range args {
		b = fields.Append(b, arg)
	}
	return b
}

// readArgs is the inverse of appendArgs. Values keep their arguments, which must not keep the whole message in memory.
func readArgs(r *fields.Reader) [][]byte {
	return fields.List(r, func(r *fields.Reader) []byte { return bytes.Clone(r.Bytes()) })
}

// SetResult implements engine.Portable.
func (t *transaction) SetResult(result []byte) error {
	r := fields.NewReader(result)
	held := head.HoldID(r.Number())
	reply := readReply(r)
	for i := range t.states {
		t.states[i] = engine.ReadWatch(r)
	}
	for _, c := range t.calls {
		c.Trace = pipeline.Trace{Found: uint32(r.Number()), Missing: uint32(r.Number()), Ran: time.Duration(r.Number())}
		if c.Script != nil {
			c.Script.Messages = nil // of an earlier run on this node
		}
	}
	messageBytes := t.readMessages(r)
	hasRunBlock := t.kind == kindBlock && reply.Kind == resp.Array
	if !r.IsComplete() || hasRunBlock && len(reply.Items) != len(t.calls) {
		return errBadForward
	}
	for i := 0; hasRunBlock && i < len(t.calls); i++ {
		t.calls[i].Reply = reply.Items[i]
	}
	*t.reply = reply
	t.held = held
	t.refund()
	return t.chargeReply(messageBytes)
}

// Decoder turns the requests of other nodes into transactions.
type Decoder struct {
	// Open returns the configuration for a Config.Identity, and the names of a database under it.
	Open    func(identity []byte, number int) (*Config, *keyspace.Database, error)
	Scripts *script.Engine
}

// Decode implements engine.Config.Decode. The client's node has checked the role of its token, and the policy
// confines the transaction here as it would there.
func (d Decoder) Decode(number int, request []byte) (engine.Remote, error) {
	r := fields.NewReader(request)
	config, names, err := d.Open(r.Bytes(), number)
	if err != nil {
		return engine.Remote{}, err
	}
	k := kind(r.Number())
	keys := fields.List(r, func(r *fields.Reader) string { return string(r.Bytes()) })
	var watches Watches
	if count := r.Count(); count > 0 {
		watches = make(Watches)
		for range count {
			key := string(r.Bytes())
			watches[key] = new(engine.ReadWatch(r))
		}
	}
	calls := fields.List(r, func(r *fields.Reader) *pipeline.Call { return d.readCall(r, config) })
	if len(r.Rest()) > 0 {
		config.allowPublishing(calls, r.Flag())
	}
	if !r.IsComplete() || slices.Contains(calls, nil) {
		return engine.Remote{}, errBadForward
	}
	e := &Executor{Config: config, Pipeline: pipeline.New(nil, 0)}
	var t *transaction
	switch {
	case k == kindCommand && len(calls) == 1:
		t = e.newCommand(names, calls[0])
	case k == kindWatch:
		t = e.newWatch(names, keys)
	case k == kindBlock:
		t = e.newBlock(names, calls, watches)
	case (k == kindBlocking || k == kindRetry) && len(calls) == 1:
		return e.decodeBlocking(names, calls[0], k)
	default:
		return engine.Remote{}, errBadForward
	}
	return t.asRemote(t.runRemote), nil
}

func (t *transaction) asRemote(run func(*engine.Tx) ([]byte, error)) engine.Remote {
	isVital := func() bool { return t.isVital }
	return engine.Remote{Run: run, ReadOnly: t.ReadOnly, Keys: t.Keys, Policy: t.Policy, IsVital: isVital}
}

// readCall returns the next call, or nil if this node cannot run it.
func (d Decoder) readCall(r *fields.Reader, config *Config) *pipeline.Call {
	args := readArgs(r)
	source := r.Bytes()
	if len(args) == 0 {
		return nil
	}
	cmd, found := command.Find(args[0])
	if !found {
		return nil
	}
	if _, isValid := cmd.Check(args); !isValid {
		return nil
	}
	c := &pipeline.Call{Command: cmd, Args: args}
	if cmd.Has(command.RunsScript) {
		var err error
		if c.Script, err = d.Scripts.ParseForwarded(config.ScriptContext, args, source); err != nil {
			return nil
		}
	}
	return c
}

// runRemote implements engine.Remote.Run.
func (t *transaction) runRemote(tx *engine.Tx) ([]byte, error) {
	if err := t.run(tx); err != nil {
		return nil, err
	}
	return t.appendResult(make([]byte, 0, 32))
}

// appendResult appends the result of the last run to b.
func (t *transaction) appendResult(b []byte) ([]byte, error) {
	if t.replyBytes > 4*engine.MaxPortableBytes { // not worth encoding
		return nil, errLargeReply
	}
	b = appendReply(fields.AppendNumbers(b, uint64(t.held)), *t.reply)
	for _, state := range t.states {
		b = state.Append(b)
	}
	for _, c := range t.calls {
		b = fields.AppendNumbers(b, uint64(c.Trace.Found), uint64(c.Trace.Missing), uint64(c.Trace.Ran))
		c.Reply = resp.Reply{} // only the encoding is kept until the commit
	}
	*t.reply = resp.Reply{}
	return t.appendMessages(b), nil
}

func appendReply(b []byte, reply resp.Reply) []byte {
	b = fields.AppendFlags(fields.AppendNumbers(b, uint64(reply.Kind)), reply.IsFailure)
	b = fields.AppendNumbers(b, uint64(reply.Lacks), uint64(reply.Integer))
	b = fields.AppendNumbers(fields.Append(b, reply.Text), uint64(len(reply.Items)))
	for _, item := range reply.Items {
		b = appendReply(b, item)
	}
	return b
}

func readReply(r *fields.Reader) resp.Reply {
	reply := resp.Reply{
		Kind:      resp.Kind(r.Number()),
		IsFailure: r.Flag(),
		Lacks:     resp.Feature(r.Number()),
		Integer:   int64(r.Number()),
		Text:      r.Bytes(),
		Items:     fields.List(r, readReply),
	}
	if reply.Kind == resp.Error && bytes.HasPrefix(reply.Text, []byte("OOM ")) {
		return reply.As(resp.NoSpace) // the format has no class, and retryable errors abort the transaction instead
	}
	return reply
}
