package plan

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

// maxHeldBytes limits the past values that a rollback keeps in memory. It fetches the others when it writes them.
const maxHeldBytes = 64 << 20

// Rollback is a plan that returns keys to their state at some time. The nodes read and compare the
// keys, because only they know where the history has gaps.
type Rollback struct {
	Cluster
	At time.Time
	// Since is the time before which deleted keys may be missing from the plan.
	Since time.Time

	states    map[string]client.PastState
	heldBytes int64
}

// ReadKey adds one key to the plan.
func (r *Rollback) ReadKey(ctx context.Context, key string) error {
	ctx, cancel := cli.WithTimeout(ctx, r.Timeout)
	defer cancel()
	state, err := r.Client.StateAt(ctx, key, r.At)
	if err == nil {
		r.add(state)
	}
	return err
}

// ReadPrefix adds the keys with a prefix to the plan, including the deleted ones.
func (r *Rollback) ReadPrefix(ctx context.Context, prefix string) error {
	timer := cli.NewIdleTimer(ctx, r.Timeout)
	defer timer.Stop()
	for page, err := range r.Client.StatesAt(timer.Context, prefix, r.At) {
		if err != nil {
			return timer.Explain(err)
		}
		timer.Restart()
		r.Since = page.Since
		for _, state := range page.States {
			r.add(state)
		}
	}
	return nil
}

func (r *Rollback) add(state client.PastState) {
	if r.states == nil {
		r.states = make(map[string]client.PastState)
	}
	if state.Changed && !state.Protected && r.heldBytes+state.Size <= maxHeldBytes {
		r.heldBytes += state.Size
	} else {
		state.Content = client.Content{}
	}
	r.states[state.Key] = state // if a key is listed twice, the later state is newer
}

// stepBack returns the step that gives a key its past state.
func stepBack(s client.PastState) Step {
	step := Step{Key: s.Key, Action: Change, ETag: s.CurrentETag}
	switch {
	case !s.Covered || s.Protected:
		step.Action = Keep
		step.Reason = cli.Printable(s.Reason)
	case !s.Changed:
		step.Action = Unchanged
	case s.ETag == "":
		step.Action = Delete
	case s.CurrentETag == "":
		step.Action = Add
	}
	return step
}

// Steps returns the plan in the order of [Sort].
func (r *Rollback) Steps() []Step {
	steps := make([]Step, 0, len(r.states))
	for _, state := range r.states {
		steps = append(steps, stepBack(state))
	}
	Sort(steps)
	return steps
}

// Outcome is the result of [Rollback.Apply].
type Outcome struct {
	// Applied has the number of applied steps for each action.
	Applied map[Action]int
	// Conflicts are the keys that were left alone, because they have changed since the plan was made.
	Conflicts []string

	firstKey, firstETag string // of the write with the lowest version
}

// Apply writes the steps. It deletes last, and only if no write has failed. The outcome is valid even with an error.
func (r *Rollback) Apply(ctx context.Context) (Outcome, error) {
	o := Outcome{Applied: make(map[Action]int)}
	w := Writer{Cluster: r.Cluster, OnResult: func(key string, result client.Result) {
		if result.Err != nil {
			o.Conflicts = append(o.Conflicts, key)
			return
		}
		o.Applied[stepBack(r.states[key]).Action]++
		if o.firstKey == "" || IsOlder(result.Receipt.ETag, o.firstETag) {
			o.firstKey = key
			o.firstETag = result.Receipt.ETag
		}
	}}
	steps := r.Steps()
	err := r.write(ctx, &w, steps, Add, Change)
	if err == nil {
		err = r.write(ctx, &w, steps, Delete)
	}
	return o, err
}

// write applies the steps that have one of the actions.
func (r *Rollback) write(ctx context.Context, w *Writer, steps []Step, actions ...Action) error {
	for _, step := range steps {
		if !slices.Contains(actions, step.Action) {
			continue
		}
		value, err := r.pastValue(ctx, r.states[step.Key])
		if err == nil {
			err = w.Write(ctx, step.Operation(value))
		}
		if err != nil {
			return err
		}
	}
	return w.Flush(ctx)
}

// pastValue returns the zero value if the key did not exist.
func (r *Rollback) pastValue(ctx context.Context, s client.PastState) (client.Value, error) {
	if value := s.Value(); value != nil {
		return *value, nil
	}
	if s.ETag == "" {
		return client.Value{}, nil
	}
	ctx, cancel := cli.WithTimeout(ctx, r.Timeout)
	defer cancel()
	return r.Client.GetRevision(ctx, s.Key, s.ETag)
}

// UndoTime returns a time just before the first write of a rollback that has written something. It comes from
// the history, because the clock of this machine may differ from those of the nodes.
func (r *Rollback) UndoTime(ctx context.Context, o Outcome) (time.Time, error) {
	ctx, cancel := cli.WithTimeout(ctx, r.Timeout)
	defer cancel()
	history, err := r.Client.History(ctx, o.firstKey)
	if err != nil {
		return time.Time{}, err
	}
	for _, revision := range history.Revisions {
		if revision.ETag == o.firstETag {
			return revision.Time.Add(-1).Truncate(time.Microsecond).UTC(), nil
		}
	}
	return time.Time{}, fmt.Errorf("the history of %s lacks the write of the rollback", o.firstKey)
}
