package shutdown

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// MinStepTime is the time that each step gets even if earlier steps have used up the timeout.
	// It is enough for a step that has nothing to wait for.
	MinStepTime = 50 * time.Millisecond
	// StallTimeout is how long the disk may make no progress while data is being archived. It is
	// long enough to sync everything that was written.
	StallTimeout = time.Minute
)

// Step is one step of the shutdown.
type Step struct {
	Awaited  string    // what the step waits for, for the log
	Deadline time.Time // deadline of the context passed to Run
	Run      func(ctx context.Context) error
	// Extend, if not nil, replaces that context with one that may outlast the deadline.
	Extend func(context.Context) (context.Context, context.CancelFunc)
	// Progress, if not nil, returns a counter that changes while the step makes progress. Such a
	// step may exceed its deadline.
	Progress func() int64
}

// Runner runs the steps of a shutdown.
type Runner struct {
	// DrainTimeout is how long a step with Progress may continue once the process has been asked to exit.
	DrainTimeout time.Duration
	Logger       hclog.Logger
}

// Run runs the steps in order and returns their errors. If a step times out, because a member
// is unresponsive or the disk hangs, Run logs that and continues with the next step. Otherwise
// the supervisor could kill the process before the later steps have run. ctx is done once the
// process has been asked to exit.
func (r Runner) Run(ctx context.Context, steps []Step) error {
	var errs []error
	for _, s := range steps {
		errs = append(errs, r.RunStep(ctx, s))
	}
	return errors.Join(errs...)
}

// RunStep runs one step, as Run does.
func (r Runner) RunStep(process context.Context, s Step) error {
	ctx, cancel := context.WithTimeout(context.Background(), max(MinStepTime, time.Until(s.Deadline)))
	defer cancel()
	if s.Extend != nil {
		ctx, cancel = s.Extend(ctx)
		defer cancel()
	}
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = context.Cause(ctx)
		if s.Progress != nil && process.Err() == nil {
			err = r.awaitProgress(process, s.Progress, done)
		}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		r.Logger.Warn("shutdown step aborted at the drain timeout", "awaited", s.Awaited, "timeout", r.DrainTimeout)
		return nil
	}
	return err
}

// awaitProgress waits for a step as long as it makes progress. If a slow step were aborted, every
// restart would start it over and it would never finish. Once the process has been asked to exit,
// the step gets one more drain timeout.
func (r Runner) awaitProgress(process context.Context, progress func() int64, done <-chan error) error {
	for {
		before := progress()
		select {
		case err := <-done:
			return err
		case <-process.Done():
			select {
			case err := <-done:
				return err
			case <-time.After(r.DrainTimeout):
				return context.DeadlineExceeded
			}
		case <-time.After(StallTimeout):
			if progress() == before {
				return fmt.Errorf("the disk has made no progress for %v", StallTimeout)
			}
		}
	}
}
