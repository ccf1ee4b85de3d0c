package script

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/lua"
	"github.com/protocol7/snakes/node/redis/resp"
)

// The limits of a script that runs without atomicity.
const (
	maxCalls    = 100_000
	maxDuration = time.Minute
	// waitingOverhead is charged to each script that waits for a command, which limits their number.
	waitingOverhead = 64 << 10
)

var (
	errTooManyCalls = fmt.Errorf("the script exceeded its limit of %d calls", maxCalls)
	errTooLong      = fmt.Errorf("the script exceeded its time limit of %v", maxDuration)
	errDiverged     = errors.New("the script could not be resumed, probably because its calls depend on os.clock")
	// errStopped interrupts a script with the reply in nonAtomicRun.failure.
	errStopped = errors.New("the script cannot continue")
)

// Execute executes one valid command of a script and waits for its reply. If isFatal is set, the reply
// is an error that ends the script, and the script cannot catch it.
type Execute func(cmd *command.Command, args [][]byte) (reply resp.Reply, isFatal bool)

// RunNonAtomic resumes a script that Bind or Run has suspended, and passes each of its further commands
// to execute. Nothing is rolled back if the script fails. maxValue is the maximum value size in bytes.
//
// To resume, the script runs from the start, and its earlier calls return their recorded replies. They are
// not executed again. Executing them again could lead the script into a branch that uses only one key,
// which must be atomic.
//
// The script releases its CPU slot during each command, and the limit on CPU time applies to each stretch
// between two commands.
func (c *Call) RunNonAtomic(ctx context.Context, maxValue int64, execute Execute) resp.Reply {
	s := &session{Call: c, entry: command.Entry{MaxValue: maxValue}, linesToSkip: c.suspended.logLines}
	s.nonAtomic = &nonAtomicRun{
		execute: execute, recorded: c.suspended.calls, started: time.Now(), inputBytes: waitingOverhead,
	}
	c.suspended = nil
	for _, texts := range [][][]byte{c.keys, c.args} {
		for _, text := range texts {
			s.nonAtomic.inputBytes += argumentBytes + len(text)
		}
	}
	return s.finalReply(s.run(ctx))
}

// suspension is the progress of a script at the first command that needs several keys.
type suspension struct {
	calls    []recordedCall
	logLines int
}

type recordedCall struct {
	args  [][]byte
	reply resp.Reply
}

// record notes a call of an atomic run. It copies the reply, which could otherwise keep every version
// of a large value in memory. Like the Lua value of the reply, the copy is charged to the script.
func (s *session) record(m *lua.Machine, args [][]byte, reply resp.Reply) {
	m.Alloc(itemBytes)
	s.calls = append(s.calls, recordedCall{args, cloneReply(m, reply)})
}

func cloneReply(m *lua.Machine, r resp.Reply) resp.Reply {
	m.Alloc(len(r.Text) + len(r.Items)*itemBytes)
	r.Text = bytes.Clone(r.Text)
	r.Items = slices.Clone(r.Items)
	for i, item := range r.Items {
		r.Items[i] = cloneReply(m, item)
	}
	return r
}

// nonAtomicRun is the part of a session that only RunNonAtomic uses.
type nonAtomicRun struct {
	execute  Execute
	recorded []recordedCall // the calls that are still to be replayed
	started  time.Time
	calls    int
	// inputBytes is the memory that the machine does not count, such as that of KEYS and ARGV.
	inputBytes int
	failure    resp.Reply // see errStopped
}

// call executes a command as an operation of its own.
func (r *nonAtomicRun) call(m *lua.Machine, t *turn, cmd *command.Command, args [][]byte) (reply resp.Reply) {
	if len(r.recorded) > 0 {
		return r.replay(m, args)
	}
	r.calls++
	now := time.Now()
	switch {
	case r.calls > maxCalls:
		m.Interrupt(errTooManyCalls)
	// Only the wall clock advances while a machine is suspended.
	case max(now.Sub(r.started), now.Round(0).Sub(r.started.Round(0))) > maxDuration:
		m.Interrupt(errTooLong)
	}
	m.CheckTime()
	if _, err := t.reserve(r.inputBytes + m.Allocated()); err != nil {
		m.Interrupt(err)
	}
	t.release()
	reply, isFatal := r.execute(cmd, args)
	if isFatal {
		r.failure = reply
		m.Interrupt(errStopped)
	}
	if !t.acquire() {
		m.Interrupt(errBusy)
	}
	m.RestartTime()
	return reply
}

// replay returns the recorded reply of a call that has already been executed.
func (r *nonAtomicRun) replay(m *lua.Machine, args [][]byte) resp.Reply {
	call := r.recorded[0]
	r.recorded[0] = recordedCall{}
	r.recorded = r.recorded[1:]
	if !slices.EqualFunc(args, call.args, bytes.Equal) {
		m.Interrupt(errDiverged)
	}
	return call.reply
}
