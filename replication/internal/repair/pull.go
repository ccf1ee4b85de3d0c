package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
)

const (
	// yieldFactor is how many times as long as the last page took the next one waits while requests
	// of clients are under way: clients go first, and catch-up keeps a tenth of the time.
	yieldFactor = 9
	// maxYield limits what one page counts for in that, so that a page that hung does not delay the
	// next one for a minute.
	maxYield = time.Second
	// maxLimitWait limits the wait that one page costs under a limit of bytes per second. It is well
	// below replica.maxPullIdle, after which the source closes the pull. Only a record that takes
	// longer than this by itself exceeds the limit.
	maxLimitWait = 30 * time.Second
	// fencedWorkers is how many records below a promise are handled concurrently, so that they share
	// round trips and syncs. After a crash, a promise for all keys can reject a whole page.
	fencedWorkers = 64
)

// pullRecords pulls from a peer all that is not in local, this node's seen set. It returns the
// peer's seen set as of the beginning, once all of that is durable here and united with this node's
// seen set.
//
// A pull that ends early is not resumed: the dots of the records that were applied are marked, so
// the next pull does not offer these again. A cursor would be wrong, because another pull lists
// other keys.
func (s *Syncer) pullRecords(ctx context.Context, id string, local *seen.Set) (*seen.Set, error) {
	started := time.Now()
	opened, err := s.openPull(ctx, id, local)
	if err != nil {
		return nil, err
	}
	records, err := s.pullPages(ctx, id, opened)
	if err != nil {
		return nil, err
	}
	if s.cfg.Replica.SyncState.Phase() == replica.CatchingUp {
		if err := s.copyReported(ctx, id); err != nil {
			return nil, err
		}
	}
	if opened.Collected != nil {
		if err := s.cfg.Replica.Memory.Collect(opened.Collected); err != nil {
			return nil, err
		}
	}
	if err := s.cfg.Store.Unite(opened.Seen); err != nil {
		return nil, fmt.Errorf("merge seen sets: %w", err)
	}
	s.cfg.Logger.Debug("pull is complete", "node", id, "records", records, "took", time.Since(started))
	return opened.Seen, nil
}

// pullPages applies all pages of a pull, and returns how many records they had.
func (s *Syncer) pullPages(ctx context.Context, id string, opened kv.Pull) (uint64, error) {
	var records, incomplete uint64
	var noSpace error
	for from := uint64(0); ; {
		s.cfg.Replica.SyncState.Pulling.Store(&replica.SyncProgress{From: id, Pulled: from, Offered: opened.Keys})
		if err := s.throttle.awaitPage(ctx, s.Busy); err != nil {
			return 0, err
		}
		page, err := s.pullPage(ctx, id, opened, from)
		if errors.Is(err, errNoSpace) && s.Synced() {
			noSpace = err // later pages may have the tombstones that free the space
		} else if err != nil {
			return 0, err
		}
		records += uint64(len(page.Records))
		if page.Incomplete {
			incomplete++
		}
		if page.Next == 0 {
			break
		}
		if page.Next <= from {
			return 0, fmt.Errorf("%w: key %d comes after key %d", kv.ErrNonsense, page.Next, from)
		}
		from = page.Next
	}
	if noSpace != nil {
		return 0, noSpace
	}
	if incomplete > 0 {
		// The unreadable record may be the only one that a dot of the peer's set stands for.
		return 0, fmt.Errorf("%w: on %d pages", kv.ErrIncomplete, incomplete)
	}
	return records, nil
}

// openPull opens a pull, unless it proves that this node's data is an old copy.
func (s *Syncer) openPull(ctx context.Context, id string, local *seen.Set) (kv.Pull, error) {
	opened, err := callPeer(ctx, func(ctx context.Context) (kv.Pull, error) { return s.cfg.Peers.OpenPull(ctx, id, local) })
	if err == nil && opened.Seen == nil {
		err = fmt.Errorf("%w: pull without a seen set", kv.ErrNonsense)
	}
	if err == nil {
		err = s.cfg.Replica.CheckRollback(id, kv.Status{Seen: opened.Seen})
	}
	if err != nil || s.cfg.Replica.SyncState.Phase() != replica.CatchingUp {
		return opened, err
	}
	if err := s.cfg.Replica.Memory.CheckSources(s.cfg.Members.View(), local, opened); err != nil {
		s.monitor.reportRollback(err)
		return opened, err
	}
	return opened, s.cfg.Replica.Memory.AddSource(id, opened.Seen)
}

// errNoSpace marks a page of which this node has stored only the records that fit on its full disk.
var errNoSpace = errors.New("cannot store all records")

// pullPage fetches one page and applies it. When it returns nil, all of it is durable. The page is
// also valid with errNoSpace.
func (s *Syncer) pullPage(ctx context.Context, id string, pull kv.Pull, from uint64) (kv.Page, error) {
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	page, err := s.cfg.Peers.NextPage(ctx, id, pull.ID, from)
	if err != nil {
		return kv.Page{}, err
	}
	page.Records = s.withoutCollected(id, page.Records)
	outcomes := s.cfg.Replica.ApplyCopies(page.Records, pull.Seen)
	errs := make([]error, len(page.Records))
	var fenced errgroup.Group
	fenced.SetLimit(fencedWorkers)
	for i, r := range page.Records {
		if _, errs[i] = kv.Accepted(outcomes[i:i+1], r); errors.Is(errs[i], kv.ErrFenced) {
			fenced.Go(func() error {
				errs[i] = s.applyFenced(ctx, r)
				return nil
			})
		}
	}
	_ = fenced.Wait() // errs has the errors
	bytes := 0
	noSpace := error(nil)
	for i, r := range page.Records {
		if err := errs[i]; errors.Is(err, kv.ErrDiskFull) {
			noSpace = err
		} else if err != nil {
			return kv.Page{}, fmt.Errorf("apply record: %w", err)
		}
		bytes += len(r.Key) + len(r.ContentType) + len(r.Value)
	}
	s.throttle.recordPage(start, bytes)
	if noSpace != nil {
		return page, fmt.Errorf("%w: %w", errNoSpace, noSpace)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stats.Records += uint64(len(page.Records))
	s.stats.Bytes += uint64(bytes)
	return page, nil
}

// applyFenced has the members agree on a pulled record that is below a promise of this node. When
// it returns nil, this node has the record at a newer version, or a newer record.
func (s *Syncer) applyFenced(ctx context.Context, r kv.Record) error {
	isHere := func() bool {
		current, err := s.cfg.Store.Lookup(r.Key)
		return err == nil && current.Version.Compare(r.Version) >= 0
	}
	if isHere() {
		return nil
	}
	if err := s.cfg.Coordinator.BringPast(ctx, r); err != nil {
		return err
	}
	if !isHere() {
		return fmt.Errorf("%w: %s", kv.ErrFenced, r.Key)
	}
	return nil
}

// copyReported asks node id what other nodes have reported to it, and remembers that. Otherwise a
// member that is down while all others are replaced, one by one, could come back with an old copy
// of its data, and no node would know that it once had more.
func (s *Syncer) copyReported(ctx context.Context, id string) error {
	reported, err := callPeer(ctx, func(ctx context.Context) ([]kv.Reported, error) { return s.cfg.Peers.Reported(ctx, id) })
	if errors.Is(err, kv.ErrUnknownRequest) {
		return nil // another source may know it, and a node of that release never did this
	}
	if err != nil {
		return fmt.Errorf("request reported seen sets: %w", err)
	}
	self := s.cfg.Members.View().Self
	for _, r := range reported {
		if r.ID != self {
			s.cfg.Replica.Memory.RecordSeen(r.ID, r.Life, r.Seen)
		}
	}
	return nil
}

// callPeer makes one call, which may take as long as callTimeout.
func callPeer[T any](ctx context.Context, call func(ctx context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return call(ctx)
}

// throttle delays the pages of a Syncer. Not safe for concurrent use.
type throttle struct {
	bytesPerSecond int64 // 0 means no limit

	lastEnd  time.Time     // of the last page
	lastTook time.Duration // by the last page, at most maxYield
	nextAt   time.Time     // when the limit allows another page
}

// awaitPage returns when the next page may be asked for: once the limit allows it, and either no
// request of a client is under way, as isBusy reports, or clients had their share. The error is
// ctx's.
func (t *throttle) awaitPage(ctx context.Context, isBusy func() bool) error {
	if err := wait.Sleep(ctx, time.Until(t.nextAt)); err != nil {
		return err
	}
	for i := 1; i <= yieldFactor && isBusy(); i++ {
		if err := wait.Sleep(ctx, time.Until(t.lastEnd.Add(time.Duration(i)*t.lastTook))); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// recordPage notes a page of that many bytes, which was asked for at start and has just been
// applied.
func (t *throttle) recordPage(start time.Time, bytes int) {
	t.lastEnd = time.Now()
	t.lastTook = min(t.lastEnd.Sub(start), maxYield)
	if t.bytesPerSecond > 0 {
		cost := time.Duration(float64(bytes) / float64(t.bytesPerSecond) * float64(time.Second))
		t.nextAt = start.Add(min(cost, maxLimitWait))
	}
}
