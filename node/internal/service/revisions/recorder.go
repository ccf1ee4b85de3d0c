package revisions

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/lockkey"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// maxClockError is how far the time of a write may be from the time on which the members agree. A revision gets the
// agreed time if the error is larger.
const maxClockError = 2 * time.Second

// Coordinator executes requests on the replicas. Package replication/internal/coordinator implements it and
// documents its methods.
type Coordinator interface {
	access.Backend
	CatchUp(ctx context.Context) error
	Confirm(
		ctx context.Context, known []replication.KeyVersion, maxBytes int64,
	) ([]replication.Record, []replication.KeyVersion, error)
	DeleteVersions(ctx context.Context, entries []replication.Entry) (deleted int, _ error)
}

// Config configures a Recorder. All fields are required.
type Config struct {
	Coordinator Coordinator
	Replica     *replication.Replica
	// MayBeBehind reports whether this node is new or has been away, and has not caught up yet.
	MayBeBehind func() bool
	// CheckFeature returns why the cluster cannot use a feature, or nil.
	CheckFeature func(membership.Feature) error
	// HasDatabase reports whether a majority has the head of a database, in any state.
	HasDatabase func(ctx context.Context, number int) (bool, error)
	Logger      hclog.Logger
}

// Recorder is an [access.Backend] that records the writes of the keys with history. It is safe for concurrent use.
//
// Such a write has three steps:
//
//  1. Read the current record, and record it unless it has a revision.
//  2. Write.
//  3. Record the write, and only then acknowledge it.
type Recorder struct {
	access.Backend
	cfg     Config
	replica *replication.Replica

	setting   atomic.Pointer[setting]
	shrinking sync.Mutex // admits one call of Shrink at a time

	confirming  sync.Mutex // guards the next two fields, and makes writes wait for a confirmation of the setting
	confirmedAt time.Time  // the end of the last attempt
	isInDoubt   bool       // that attempt has failed

	mu      sync.Mutex      // guards written
	written map[string]bool // the keys that Run has yet to trim
	wake    chan struct{}   // signals Run
}

// New returns the Recorder of a node. The caller must call Run.
func New(cfg Config) *Recorder {
	s := &Recorder{Backend: cfg.Coordinator, cfg: cfg, replica: cfg.Replica, wake: make(chan struct{}, 1)}
	s.setting.Store(&setting{key: SettingKey("")})
	return s
}

// isRecordable reports whether a value belongs in the history.
func isRecordable(r replication.Record) bool { return r.Ends == 0 && !isLock(r) }

func isLock(r replication.Record) bool { return lockkey.IsLock(r.Key, r.ContentType, r.Value) }

func isLive(m replication.Meta) bool { return !m.Version.IsZero() && !m.Deleted }

func isOutOfSpace(err error) bool { return err != nil && errkind.Of(err).Class == errkind.NoSpace }

// Write implements access.Backend. If the write succeeds but cannot be recorded, its outcome is reported as unknown.
func (s *Recorder) Write(ctx context.Context, w replication.Write) (replication.Receipt, error) {
	switch all, isInDoubt := s.rulesFor(w.Level); {
	case all.covers(w.Key):
		return s.writeRecorded(ctx, w)
	case isInDoubt:
		return s.writeInDoubt(ctx, w)
	}
	return s.Backend.Write(ctx, w)
}

func (s *Recorder) writeRecorded(ctx context.Context, w replication.Write) (replication.Receipt, error) {
	if !isRecordableWrite(w) {
		if err := s.preserveBeforeTTL(ctx, w.Key, w.Level); err != nil {
			return replication.Receipt{}, err
		}
		return s.Backend.Write(ctx, w)
	}
	if err := s.checkSpace(w); err != nil {
		return replication.Receipt{}, err
	}
	found, err := s.preserve(ctx, w.Key, w.Level, w.Delete)
	if err != nil {
		return replication.Receipt{}, err
	}
	receipt, err := s.Backend.Write(ctx, w)
	if found.isLost {
		s.NoteUnrecordedDelete(w.Key)
	}
	if err != nil || w.Delete && found.isIgnored {
		return receipt, err
	}
	return receipt, s.recordWrite(w, receipt, found.link)
}

// writeInDoubt writes a key that has no history according to an unconfirmed setting. If the write succeeds, a majority
// has become reachable in the meantime, and may know better.
func (s *Recorder) writeInDoubt(ctx context.Context, w replication.Write) (replication.Receipt, error) {
	receipt, err := s.Backend.Write(ctx, w)
	if err != nil || !isRecordableWrite(w) {
		return receipt, err
	}
	if all, _ := s.confirm(true); all.covers(w.Key) {
		err = s.recordWrite(w, receipt, link{})
	}
	return receipt, err
}

func isRecordableWrite(w replication.Write) bool {
	next := replication.Record{Key: w.Key, Value: w.Value, ContentType: w.ContentType, Ends: w.Ends}
	return w.Delete || w.TTL <= 0 && isRecordable(next)
}

// recordWrite records a write that has succeeded, unless it has kept a TTL.
func (s *Recorder) recordWrite(w replication.Write, receipt replication.Receipt, replaced link) error {
	if receipt.ExpiresAt != 0 {
		return nil
	}
	r := revision{Key: w.Key, Author: w.Author, Deleted: w.Delete, Replaced: replaced, version: receipt.Version}
	r.Time = s.correct(receipt.Version.Time())
	if !w.Delete {
		r.ContentType = w.ContentType
		r.value = w.Value
	}
	return s.record(r, w.Level)
}

// checkSpace rejects a put that would fit although its revision does not, as when it replaces a value of the same size.
func (s *Recorder) checkSpace(w replication.Write) error {
	if w.Delete {
		return nil
	}
	if err := s.Writable(); isOutOfSpace(err) && w.If != nil {
		return withOutcome(err, replication.WrittenNo)
	}
	return s.replica.Admit(revision{Key: w.Key}.name(), false)
}

// UpdateUnbatched implements access.Backend. It records the value that the update may give a TTL.
func (s *Recorder) UpdateUnbatched(
	ctx context.Context, key string, level replication.Level, change access.Change,
) (replication.Receipt, error) {
	if all, _ := s.rulesFor(level); all.covers(key) {
		if err := s.preserveBeforeTTL(ctx, key, level); err != nil {
			return replication.Receipt{}, err
		}
	}
	return s.Backend.UpdateUnbatched(ctx, key, level, change)
}

// preserveBeforeTTL is preserve for a write that is not recorded itself, and whose value may expire without a trace.
// It skips the read for the renewals of heartbeats and locks.
func (s *Recorder) preserveBeforeTTL(ctx context.Context, key string, level replication.Level) error {
	if local, _ := s.replica.Store.Lookup(key); local.Ends != 0 {
		return nil
	}
	found, err := s.preserve(ctx, key, level, true)
	if found.isLost {
		s.NoteUnrecordedDelete(key)
	}
	return err
}

// predecessor describes the record that a write is about to replace.
type predecessor struct {
	link      link
	isIgnored bool // it is a lock or has a TTL
	isLost    bool // it is a value without a revision, and there is no space for one
}

// preserve reads the current record of key, and records its value unless it has a revision. That writer may have
// crashed, or written before history was on. After an error, the caller must not write.
func (s *Recorder) preserve(
	ctx context.Context, key string, level replication.Level, mayLose bool,
) (found predecessor, _ error) {
	current, receipt, err := s.Get(ctx, key, replication.LevelQuorum)
	isConfirmed := err == nil || errors.Is(err, replication.ErrNotFound)
	switch {
	case errors.Is(err, replication.ErrNotFound):
		current = replication.Record{Version: receipt.Version, Deleted: true}
	case err != nil: // the write may need no majority, or may replace a corrupt record
		current, _ = s.replica.Store.Get(key)
	}
	if isConfirmed {
		found.link = s.confirmedLink(ctx, key, current)
	}
	if !isLive(current.Meta()) {
		return found, nil
	}
	found.isIgnored = !isRecordable(current)
	if found.isIgnored || s.hasRevision(current) {
		return found, nil
	}
	_, err = s.Backend.Write(ctx, foundRevision(current).encode(level))
	found.isLost = mayLose && isOutOfSpace(err)
	if err != nil && !found.isLost {
		return found, withOutcome(err, replication.WrittenNo)
	}
	return found, nil
}

// confirmedLink returns the link to the record that a majority has returned.
func (s *Recorder) confirmedLink(ctx context.Context, key string, current replication.Record) link {
	if !current.Version.IsZero() {
		return linkTo(current, version.Version{})
	}
	if s.replica.CheckSynced() != nil { // the local store may lack revisions
		span := replication.Span{Prefix: stemOf(key), Limit: 1}
		page, _, err := s.List(ctx, span, replication.LevelQuorum)
		if err != nil || len(page.Keys) > 0 || page.Next != "" {
			return link{}
		}
	}
	g, err := s.groupOf(key)
	if err != nil {
		return link{}
	}
	return linkTo(current, g.newest())
}

// hasRevision reports whether this node has a revision of a record.
func (s *Recorder) hasRevision(r replication.Record) bool {
	name := revision{Key: r.Key, version: r.Version}.name()
	recorded, _ := s.replica.Store.Lookup(name) // zero without a readable record
	found, _ := s.replica.Store.Lookup(name + foundSuffix)
	return isLive(recorded) || isLive(found)
}

// record stores the revision of a write that has succeeded, even if its client has left.
func (s *Recorder) record(r revision, level replication.Level) error {
	_, err := s.Backend.Write(context.Background(), r.encode(level))
	s.requestTrim(r.Key)
	if err == nil || r.Deleted && isOutOfSpace(err) {
		return nil
	}
	return errkind.Errorf(withOutcome(err, replication.WrittenUnknown),
		"The write has reached the members, but could not be recorded in the history: %s. Repeat it.",
		errkind.PublicCause(err))
}

// withOutcome turns the error of a revision's write into that of the client's write, which has the given outcome.
func withOutcome(err error, written replication.Written) error {
	var own replication.QuorumError
	if missed, ok := errors.AsType[*replication.QuorumError](err); ok {
		own = *missed
	} else if written == replication.WrittenNo {
		return err
	}
	own.Op = "put"
	own.Written = written
	return &own
}

// NoteUnrecordedDelete moves the horizon past a value of key that has been deleted without a revision, because nothing
// else shows that it existed.
func (s *Recorder) NoteUnrecordedDelete(key string) {
	nextSecond := s.now().Truncate(time.Second).Add(time.Second) // so that many deletes share one change
	if err := s.moveHorizon(context.Background(), key, nextSecond); err != nil {
		s.cfg.Logger.Warn("cannot record that the history lacks a deleted key", "error", err)
	}
}

// Restore implements access.Backend. It records the values that are restored as new writes.
func (s *Recorder) Restore(ctx context.Context, options replication.RestoreOptions) (*replication.Restore, error) {
	options.Write = s.Write
	return s.Backend.Restore(ctx, options)
}

// agreedTime returns the wall time on which the members agree, if this node knows it.
func (s *Recorder) agreedTime() (_ time.Time, isKnown bool) {
	_, isKnown = s.replica.ClusterTime()
	wall, _, isCurrent := s.AgreedWall()
	return wall.UTC(), isKnown && isCurrent
}

// correct returns t, which claims to be the present, or the agreed time if t comes from a wrong clock.
func (s *Recorder) correct(t time.Time) time.Time {
	if agreed, isKnown := s.agreedTime(); isKnown && t.Sub(agreed).Abs() > maxClockError {
		return agreed
	}
	return t.UTC()
}

func (s *Recorder) now() time.Time { return s.correct(s.replica.Now()) }
