package engine_test

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// isolate partitions p from all other nodes, and returns the function that ends the partition.
func (w *world) isolate(p *process) (heal func()) {
	w.locked(func() { w.cut = [2]string{p.id} })
	return func() { w.locked(func() { w.cut = [2]string{} }) }
}

func (p *process) writeValue(key, value string) error {
	_, err := p.router.Write(p.life, replication.Write{Key: key, Value: []byte(value)})
	return err
}

// wantFinalValue reports a violation unless all nodes return want, once late messages have arrived.
func (w *world) wantFinalValue(key, want string) {
	time.Sleep(10 * time.Second) // until any delayed write would have run
	for _, p := range w.all() {
		if r, _, err := p.router.Get(p.life, key, replication.LevelDefault); err != nil || string(r.Value) != want {
			w.report(lateWrite, "%s returns %q, %v, want %q", p, r.Value, err, want)
		}
	}
}

func TestAFailedForwardedWriteDoesNotOvertakeTheNextWrite(t *testing.T) {
	for name, write := range map[string]func(*process) error{
		"HTTP": func(p *process) error { return p.writeValue("9/key", "old") },
		"Redis": func(p *process) error {
			_, err := p.w.increment(p, "9/key", 0)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			check(t, func(w *world) {
				owner, sender := w.startForwarding()
				late := make(chan func(), 1)
				sender.interceptBatch.Store(new(func(deliver deliverFunc) ([]byte, error) {
					heal := w.isolate(sender)
					late <- func() {
						heal()
						must(deliver())
					}
					return nil, errRefused
				}))
				began := time.Now()
				if err := write(sender); !isUnknown(err) || time.Since(began) > 5*time.Second {
					w.report(stuck, "the write returned %v after %v", err, time.Since(began))
				}
				must(0, owner.writeValue("9/key", "new"))
				(<-late)()
				w.wantFinalValue("9/key", "new")
			})
		})
	}
}

func TestAPausedOwnerDoesNotStartAFailedWrite(t *testing.T) {
	check(t, func(w *world) {
		owner, sender := w.startForwarding()
		partition := make(chan func(), 1)
		resume := make(chan struct{})
		owner.interceptCommit.Store(new(func(changeFunc) error {
			partition <- w.isolate(sender)
			<-resume
			return nil
		}))
		if err := sender.writeValue("9/key", "old"); !isUnknown(err) {
			w.report(stuck, "the write returned %v", err)
		}
		close(resume)
		time.Sleep(time.Second) // lets the resumed owner run
		(<-partition)()
		w.wantLength(owner, "9/key", 0)
	})
}

func TestOnlyForwardedWritesFailLate(t *testing.T) {
	check(t, func(w *world) {
		_, sender := w.startForwarding()
		w.isolate(sender)
		w.background.Go(func() { _ = sender.writeValue("9/forwarded", "v") })
		for range 8 {
			time.Sleep(500 * time.Millisecond) // spreads the requests over time
			began := time.Now()
			if err := sender.writeValue("9/key", "v"); err == nil || time.Since(began) > 2*time.Second {
				w.report(stuck, "a later write returned %v after %v", err, time.Since(began))
			}
		}
	})
}

func TestAFailedOrdinaryWriteDoesNotOverwriteTheNextWrite(t *testing.T) {
	check(t, func(w *world) {
		first, second := w.all()[0], w.all()[1]
		must(0, first.writeValue("key", "initial"))
		arrive := make(chan struct{})
		for _, p := range w.all() {
			p.beforeApply.Store(new(func(r replication.Record) error {
				if string(r.Value) == "old" {
					<-arrive
				}
				return nil
			}))
		}
		if err := first.writeValue("key", "old"); !isUnknown(err) {
			w.report(stuck, "the delayed write returned %v", err)
		}
		must(0, second.writeValue("key", "new"))
		close(arrive)
		w.wantFinalValue("key", "new")
	})
}
