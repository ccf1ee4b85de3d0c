package pipeline

import (
	"time"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/script"
)

// Call is a valid command and its results.
type Call struct {
	Command *command.Command
	Args    [][]byte
	// Script is set if the command runs a script.
	Script *script.Call
	Reply  resp.Reply
	Trace  Trace
}

// Trace records how the steps of one command ran.
type Trace struct {
	// Took is the total duration of the stages that contained the command.
	Took time.Duration
	// Ran is only the execution time, because commands share their commit.
	Ran time.Duration
	// Found and Missing count the steps whose key existed and did not exist. Failed steps are in neither.
	Found, Missing uint32
}

// AddLookup counts a step by whether its key existed. t may be nil.
func (t *Trace) AddLookup(found bool) {
	switch {
	case t == nil:
	case found:
		t.Found++
	default:
		t.Missing++
	}
}
