package atomicdb

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/replication"
)

// Database 0 is special only while it has no head. Redis clients then share the keys of HTTP clients, without a
// prefix. Its creation therefore also waits for their writes, and must not hide their keys by accident.

// hiding states whether the creation of database 0 may hide the keys without a number from Redis clients.
type hiding int

const (
	hideNothing hiding = iota
	// hideIfPristine becomes hideNothing when a member confirms that is not pristine. If all members are, only
	// HTTP clients can have written those keys.
	hideIfPristine
	hideAll
)

// pristineState names the entry in Config.State that exists while Databases.isPristine is set.
const pristineState = "pristine"

var errSharedKeys = errkind.Errorf(errkind.ErrSharedKeys,
	"Database 0 has keys. If it becomes atomic, they stay where they are for HTTP clients, but Redis clients "+
		"stop seeing them. Confirm that with force.")

// ForceZero is Create for database 0, even if that hides keys from Redis clients.
func (d *Databases) ForceZero(ctx context.Context, settings Settings) (isNew bool, _ error) {
	return d.create(ctx, 0, settings, hideAll)
}

// BeginSharedWrite must precede the writes of a Redis client to database 0, after Resolve has found it ordinary.
// Unless it has become atomic since, it delays its creation until end is called with whether the outcome of any
// write is unknown.
func (d *Databases) BeginSharedWrite(ctx context.Context) (end func(isUnknown bool), _ error) {
	number, w, err := d.beginWriteIn(ctx, 0, replication.LevelDefault)
	if err == nil && number != None {
		err = errNotReady(0, Creating)
	}
	return w.End, err
}

// IsZeroShared reports whether this node knows that database 0 is ordinary and is not about to be created. d may
// be nil.
func (d *Databases) IsZeroShared() bool {
	return d == nil || d.cfg.Replica.Members.View().Synced && !d.isPending(0) && !d.HasHead(0)
}

// LoadPristine determines whether this node has had database 0 listed since its data directory was empty. It
// must be called before the node serves clients.
func (d *Databases) LoadPristine(isEmpty bool) error {
	_, err := d.cfg.State.LoadState(pristineState)
	isSaved := !errors.Is(err, fs.ErrNotExist) // its content has no meaning
	d.isPristine.Store(isSaved)
	switch {
	case d.listed[0] == nil:
		return d.endPristine()
	case isEmpty && !isSaved:
		if err := d.cfg.State.SaveState(pristineState, []byte("pristine\n")); err != nil {
			return fmt.Errorf("save the state of database 0: %w", err)
		}
		d.isPristine.Store(true)
	}
	return nil
}

// endPristine must succeed before this node lets Redis clients write to a shared database 0.
func (d *Databases) endPristine() error {
	if !d.isPristine.Load() {
		return nil
	}
	if err := d.cfg.State.RemoveState(pristineState); err != nil {
		return fmt.Errorf("remove the state of database 0: %w", err)
	}
	d.isPristine.Store(false)
	return nil
}
