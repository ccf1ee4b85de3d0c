package command

import (
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Plan is a command split into one step per key.
type Plan struct {
	// Reply is the command's reply if Apply is nil.
	Reply resp.Reply

	// Rename is set if the command moves the value of the first key in Args to the second.
	Rename *Rename

	// Sequence executes the command as several operations of one transaction.
	Sequence func(Runner) resp.Reply

	// Apply executes one step.
	Apply ApplyFunc
	// Args holds Width arguments for each step, of which the first is the key.
	Args  [][]byte
	Width int
	// Join combines the replies of the steps.
	Join func(replies []resp.Reply) resp.Reply

	// Wait is set for a blocking command. The rest of the plan is its non-blocking form.
	Wait *Wait
}

// planFunc is the type of Command.Plan.
type planFunc = func(args [][]byte) Plan

// Wait describes how a command blocks while its reply is null.
type Wait struct {
	// Keys are the keys whose changes can unblock the command.
	Keys [][]byte
	// Timeout is zero if the command waits indefinitely.
	Timeout time.Duration
	// Retry, unless nil, returns the plan for the attempts after the first. XREAD uses it to replace "$" by
	// the ID that its latest run found.
	Retry func() Plan
	// Resolved is set by XREAD. Each run updates it to the arguments from which Retry makes its plan.
	Resolved [][]byte
	// Group is set by XREADGROUP, and is equal for commands that wait for the same entries. Such a command also
	// stops waiting if a key is deleted or gets another type.
	Group string
}

// Steps returns the number of steps.
func (p *Plan) Steps() int { return len(p.Args) / p.Width }

// Key returns the key of step i.
func (p *Plan) Key(i int) []byte { return p.Args[i*p.Width] }

// StepArgs returns the arguments for Apply in step i of the command with the given name.
func (p *Plan) StepArgs(name []byte, i int) [][]byte {
	return append(append(make([][]byte, 0, 1+p.Width), name), p.Args[i*p.Width:(i+1)*p.Width]...)
}

// planStep returns a plan with one step.
func planStep(key []byte, apply ApplyFunc) Plan {
	return Plan{Apply: apply, Args: [][]byte{key}, Width: 1, Join: joinOne}
}

// planWhole returns a plan with one step, whose function receives the whole command.
func planWhole(key []byte, args [][]byte, apply ApplyFunc) Plan {
	return planStep(key, func(entry *Entry, _ [][]byte, now time.Time) resp.Reply { return apply(entry, args, now) })
}

// eachKey returns the Plan function of a command whose arguments are all keys.
func eachKey(apply ApplyFunc, join func([]resp.Reply) resp.Reply) planFunc {
	return func(args [][]byte) Plan { return Plan{Apply: apply, Args: args[1:], Width: 1, Join: join} }
}

// planMSet plans MSET key value [key value ...].
func planMSet(args [][]byte) Plan {
	if len(args)%2 == 0 {
		return Plan{Reply: WrongArity("mset")}
	}
	return Plan{Apply: set, Args: args[1:], Width: 2, Join: joinOK}
}

// planMSetNX plans MSETNX key value [key value ...]. For a repeated key, the last value wins.
func planMSetNX(args [][]byte) Plan {
	if len(args)%2 == 0 {
		return Plan{Reply: WrongArity("msetnx")}
	}
	return Plan{Sequence: setIfAllAbsent(args[1:])}
}

func joinOne(replies []resp.Reply) resp.Reply { return replies[0] }

func joinSum(replies []resp.Reply) resp.Reply {
	total := int64(0)
	for _, r := range replies {
		total += r.Integer
	}
	return unlessFailed(replies, resp.Number(total))
}

func joinList(replies []resp.Reply) resp.Reply { return unlessFailed(replies, resp.List(replies...)) }

func joinOK(replies []resp.Reply) resp.Reply { return unlessFailed(replies, resp.OK) }

// unlessFailed returns success, or the first error among replies.
func unlessFailed(replies []resp.Reply, success resp.Reply) resp.Reply {
	if failure := firstError(replies); failure.Kind == resp.Error {
		return failure
	}
	return success
}

// firstError returns the first error among replies, or the zero Reply.
func firstError(replies []resp.Reply) resp.Reply {
	for _, r := range replies {
		if r.Kind == resp.Error {
			return r
		}
	}
	return resp.Reply{}
}
