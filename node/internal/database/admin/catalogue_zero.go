package admin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
	"github.com/protocol7/snakes/replication/version"
)

// Without a database 0, Redis clients of release 1.13.0 and earlier use the keys without a number, and no record shows
// its protocol. Database 0 is shared while such keys may exist, and only an operator can then create it.
//
// A node knows that it has run such a release, because it is not pristine. It hands that knowledge to the
// cluster by writing the mark, or becomes pristine if no such key exists.

// pristineState names the entry in Config.State that exists while Catalogue.isPristine is set.
const pristineState = "pristine"

// SharedMarkKey is the key of the mark. Its value is markShared until database 0 has been created, and then
// markDecided. A tombstone would be purged before a node that was down has seen it.
const SharedMarkKey = replication.InternalPrefix + "shared-zero"

const (
	markShared  = "shared"
	markDecided = "decided"
)

var errSharedKeys = errkind.Errorf(errkind.ErrSharedKeys,
	"Database 0 shared its keys with HTTP clients in an earlier release. Run 'snakes db create 0 --copy' to give "+
		"Redis clients a copy of the keys without a number, or 'snakes db create 0 --yes' to start empty. "+
		"Over HTTP, send PUT /-/databases/0 with copy=1 or force=1. HTTP clients keep their keys either way.")

// chooseHiding returns what a creation may hide without a decision by an operator. It fails with errSharedKeys if
// database 0 needs that decision.
func (c *Catalogue) chooseHiding(ctx context.Context, number int) (head.Hiding, error) {
	if number != 0 {
		return head.HideNothing, nil
	}
	h, err := c.store.ReadHead(ctx, 0)
	if err != nil || h.State != head.Dropping && (h.IsCreated() || h.Hides == head.HideAll || h.Copies) {
		return head.HideNothing, err
	}
	mark, err := c.readMark(ctx)
	if err != nil {
		return head.HideNothing, err
	}
	if c.isPristine.Load() && !IsSharedMark(mark) {
		return head.HideIfPristine, nil
	}
	return head.HideNothing, c.checkShared(ctx, 0, replication.LevelQuorum, head.HideNothing)
}

// IsSharedMark reports whether a record states that database 0 is shared.
func IsSharedMark(r record) bool { return r.Key == SharedMarkKey && string(r.Value) == markShared }

// readMark returns the mark of a majority, which is zero if there is none. A corrupt mark counts as markShared.
func (c *Catalogue) readMark(ctx context.Context) (record, error) {
	mark, _, err := c.cfg.Coordinator.Get(ctx, SharedMarkKey, replication.LevelQuorum)
	switch {
	case errors.Is(err, replication.ErrNotFound):
		return record{}, nil
	case c.store.IsLostHead(err):
		return record{Key: SharedMarkKey, Value: []byte(markShared)}, nil
	}
	return mark, err
}

func (c *Catalogue) writeMark(ctx context.Context, value string) error {
	w := replication.Write{Key: SharedMarkKey, ContentType: head.BinaryType, Value: []byte(value)}
	return c.recovery.writeMark(ctx, w)
}

// MarkShared must precede the restore of keys that Redis clients may have written to a shared database 0.
func (c *Catalogue) MarkShared(ctx context.Context) error {
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return err
	}
	if mark, err := c.readMark(ctx); err != nil || IsSharedMark(mark) {
		return err
	}
	return c.writeMark(ctx, markShared)
}

// HasZero reports whether database 0 exists or is being created, according to a majority.
func (c *Catalogue) HasZero(ctx context.Context) (bool, error) {
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return false, err
	}
	h, err := c.store.ReadHeadOrDamage(ctx, 0)
	return err == nil && h.State != head.Absent && h.State != head.Cancelled, err
}

// MayBeShared reports whether this node must assume that Redis clients need keys without a number. c may be nil.
func (c *Catalogue) MayBeShared() bool {
	if c == nil {
		return false
	}
	if c.store.HasHead(0) {
		if h := c.store.LocalHead(0, nil); h == nil || h.State == head.Ready || h.State == head.Restoring {
			return false
		}
	}
	mark, isReadable := c.store.LocalRecord(SharedMarkKey)
	return !isReadable || IsSharedMark(mark) || !c.isPristine.Load()
}

// sharingFacts is what a node knows about database 0.
type sharingFacts struct {
	state head.State
	// isMarked is set if the mark is markShared, and isDecided if it has become markDecided while this process ran.
	// An earlier decision says nothing about a later downgrade.
	isMarked, isDecided bool
	isPristine          bool
}

// sharingStep is what a node has to do about the mark and its own state.
type sharingStep int

const (
	keepState sharingStep = iota
	// endSharing replaces markShared, and makes the node pristine.
	endSharing
	// followMark ends the node's pristine state, with which release 1.13.0 could hide the keys after a downgrade.
	followMark
	// finishUpgrade writes the mark if a key without a number exists, and otherwise makes the node pristine.
	finishUpgrade
)

func (f sharingFacts) nextStep() sharingStep {
	switch {
	case f.state == head.Ready || f.state == head.Restoring:
		return endSharing
	case f.isMarked:
		return followMark
	case f.state == head.Dropping, f.isPristine:
		return keepState
	case f.isDecided:
		return endSharing
	}
	return finishUpgrade
}

// recordSharing brings the mark and the pristine state of this node up to date.
func (c *Catalogue) recordSharing(ctx context.Context) error {
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return err
	}
	facts := sharingFacts{isPristine: c.isPristine.Load()}
	h, err := c.store.ReadHeadOrDamage(ctx, 0)
	if err != nil {
		return err
	}
	mark, err := c.readMark(ctx)
	if err != nil {
		return err
	}
	facts.state = h.State
	facts.isMarked = IsSharedMark(mark)
	facts.isDecided = string(mark.Value) == markDecided && mark.Version != c.markAtStart
	switch facts.nextStep() {
	case endSharing:
		if facts.isMarked {
			err = c.writeMark(ctx, markDecided)
		}
		return errors.Join(err, c.setPristine(true))
	case followMark:
		return c.setPristine(false)
	case finishUpgrade:
		found, err := c.findKey(ctx, "", replication.LevelQuorum)
		if err != nil {
			return err
		}
		if found || c.hasUnnumberedKeys() {
			return errors.Join(c.setPristine(false), c.writeMark(ctx, markShared))
		}
		return c.setPristine(true)
	}
	return nil
}

// trackSharing calls recordSharing whenever that may have an effect, until ctx is done.
func (c *Catalogue) trackSharing(ctx context.Context) {
	type inputs struct {
		mark   version.Version
		exists bool
	}
	var recorded inputs
	isFinal := c.isPristine.Load()
	var retryAt time.Time
	for ; ctx.Err() == nil; _ = sleep.For(ctx, engine.TickInterval) {
		mark, _ := c.cfg.Replica.Store.Lookup(SharedMarkKey) // zero without a readable record
		status := c.store.Status(0)
		now := inputs{mark: mark.Version, exists: status.IsCreated.Load() && !status.IsClosed.Load()}
		if now == recorded && (isFinal || time.Now().Before(retryAt)) || !c.cfg.Replica.Members.View().Synced {
			continue
		}
		err := c.recordSharing(ctx) // clients and the status report an unavailable cluster
		local, _ := c.store.LocalRecord(SharedMarkKey)
		isFinal = err == nil && (c.isPristine.Load() || IsSharedMark(local))
		recorded = now
		retryAt = time.Now().Add(retryPause)
	}
}

// unnumberedKeys yields this node's live client keys without a number.
func (c *Catalogue) unnumberedKeys(yield func(string) bool) {
	now := c.cfg.Replica.Instant()
	for key, meta := range c.store.LocalRecords("") {
		if dbnumber.Of(key) == head.None && !meta.Deleted && !now.IsExpired(meta.Ends) && !yield(key) {
			return
		}
	}
}

func (c *Catalogue) hasUnnumberedKeys() bool {
	for range c.unnumberedKeys {
		return true
	}
	return false
}

// HasSharedRedisKeys reports whether this node has keys without a number that Redis clients may need.
func (c *Catalogue) HasSharedRedisKeys() bool { return c.MayBeShared() && c.hasUnnumberedKeys() }

// LoadPristine must be called before the node serves clients. An empty node is pristine. Release 1.13.0 removes that
// state before it serves a shared database 0, so it also reveals a downgrade.
func (c *Catalogue) LoadPristine(isEmpty bool) error {
	mark, _ := c.cfg.Replica.Store.Lookup(SharedMarkKey) // zero without a readable record
	c.markAtStart = mark.Version
	_, err := c.cfg.State.LoadState(pristineState)
	c.isPristine.Store(!errors.Is(err, fs.ErrNotExist)) // its content has no meaning
	if isEmpty {
		return c.setPristine(true)
	}
	return nil
}

func (c *Catalogue) setPristine(isPristine bool) (err error) {
	c.pristineMu.Lock()
	defer c.pristineMu.Unlock()
	switch {
	case c.isPristine.Load() == isPristine:
	case isPristine:
		err = c.cfg.State.SaveState(pristineState, []byte("pristine\n"))
	default:
		err = c.cfg.State.RemoveState(pristineState)
	}
	if err != nil {
		return fmt.Errorf("save the state of database 0: %w", err)
	}
	c.isPristine.Store(isPristine)
	return nil
}
