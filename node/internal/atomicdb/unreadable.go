package atomicdb

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/replication"
)

// This file handles the records of which no majority has a readable copy. Such a key can be replaced and
// deleted, because its metadata is in the index. Such a head is rebuilt from the records.

// repairTime is how long the members get to replace a corrupt head with a readable copy before it is rebuilt.
const repairTime = 3 * time.Second

// isDamage reports whether a corrupt record on any node has contributed to err.
func isDamage(err error) bool {
	missed, ok := errors.AsType[*replication.QuorumError](err)
	return errors.Is(err, replication.ErrDamaged) || ok && slices.ContainsFunc(missed.Causes,
		func(c replication.Cause) bool { return errors.Is(c.Err, replication.ErrDamaged) })
}

func errUnreadableKey(key string) error {
	return errkind.Errorf(errkind.ErrDatabaseBusy,
		"The record %s is corrupt, and too few members have a readable copy. Nothing was written. "+
			"Start all members and retry. If that fails, replace or delete the key, or restore the database.", key)
}

// noteUnreadable adds the metadata of a key whose confirmation has failed with damage to the round.
func (r *round) noteUnreadable(key string) error {
	span := replication.Span{Prefix: key, Limit: 1}
	page, err := r.cfg.Coordinator.ListStored(r.ctx, span, replication.LevelQuorum)
	if err != nil {
		return err
	}
	r.hasSeenNewer = true // a listing has no tombstones
	if len(page.Keys) == 0 || page.Keys[0].Key != key {
		r.noteRecord(record{Key: key, Deleted: true})
		return nil
	}
	r.noteRecord(record{Key: key, Version: page.Keys[0].Version, Ends: page.Keys[0].Ends})
	r.setUnreadable(key, true)
	return nil
}

func (r *round) setUnreadable(key string, isUnreadable bool) {
	if r.unreadable == nil {
		r.unreadable = make(map[string]bool)
	}
	r.unreadable[key] = isUnreadable
}

// readHeadOrDamage is like readHead, but returns a head in the state Unreadable instead of failing if all
// members are live and too few can read the head.
func (d *Databases) readHeadOrDamage(ctx context.Context, number int) (*head, error) {
	h, err := d.readHead(ctx, number)
	if d.isLostHead(err) {
		return unreadableHead(), nil
	}
	return h, err
}

func unreadableHead() *head { return &head{control: control{State: Unreadable}} }

// isLostHead reports whether err, from a request for a head, shows that waiting for a member would not help.
func (d *Databases) isLostHead(err error) bool {
	view := d.cfg.Replica.Members.View()
	isAbsent := func(m replication.Member) bool { return view.InForce(m.ID) && (!m.Live || !m.Synced) }
	return isDamage(err) && !slices.ContainsFunc(view.Members, isAbsent)
}

func errUnreadableHead(number int) error {
	return errkind.Errorf(errkind.ErrDatabaseState,
		"The head of atomic database %d is corrupt, and too few members have a readable copy. "+
			"Rebuild it with: snakes db check %[1]d --repair. Or restore the database with --replace, or drop it.",
		number)
}

// ensureHead rebuilds the head of a database if it is unreadable, and reports whether it has. The writes that
// were only in that head are lost, and so are the settings, so the database becomes suspect.
func (d *Databases) ensureHead(ctx context.Context, number int) (isRebuilt bool, _ error) {
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return false, err
	}
	for began := time.Now(); ; {
		step, err := afterWait(ctx)
		if err != nil {
			return false, err
		}
		h, err := d.readHeadOrDamage(step, number)
		if err != nil || h.State != Unreadable {
			return false, err
		}
		if time.Since(began) >= repairTime {
			return true, d.rebuildHead(ctx, number)
		}
		if err := sleep.For(ctx, repairTime/10); err != nil {
			return false, err
		}
	}
}

// rebuildHead replaces a head by one without entries. A corrupt record takes no part in consensus, so this is
// a plain write.
func (d *Databases) rebuildHead(ctx context.Context, number int) error {
	h := new(head).successor(1+rand.Uint64N(math.MaxUint64), d.cfg.Replica.Origin())
	h.control = control{State: Ready, Created: rand.Int64()}
	h.stamp = max(firstStamp(h, d.cfg.Replica), d.highestLocalWall(number))
	span := replication.Span{Prefix: Prefix(number), Limit: replication.MaxSpan}
	for more := true; more; more = span.After != "" {
		page, err := d.cfg.Coordinator.ListStored(ctx, span, replication.LevelQuorum)
		if err != nil {
			return err
		}
		for _, e := range page.Keys {
			h.stamp = max(h.stamp, e.Version.Wall)
			if h.isVisible(e.Meta) {
				h.Keys++
			}
		}
		span.After = page.Next
	}
	if err := d.MarkSuspect(ctx, number); err != nil {
		return err
	}
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return err
	}
	rebuilt := h.record()
	_, err = d.cfg.Coordinator.Write(ctx, replication.Write{
		Key:         HeadKey(number),
		Value:       rebuilt.Value,
		ContentType: rebuilt.ContentType,
		Level:       replication.LevelAll,
	})
	if err == nil {
		d.cfg.Logger.Warn("rebuilt the unreadable head of an atomic database", "db", number, "keys", h.Keys)
	}
	return err
}
