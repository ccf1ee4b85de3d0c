package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/sleep"
)

const (
	// surveyTimeout is how long a member may take to respond before it counts as absent.
	surveyTimeout = 5 * time.Second
	// stallTimeout is how long a backup may make no progress.
	stallTimeout = 10 * time.Minute
	// maxPoll limits the average time between surveys while a backup is due.
	maxPoll = 5 * time.Second
	// The pause after a failure doubles from minRetry to maxRetry, but never exceeds the interval.
	minRetry = time.Minute
	maxRetry = 30 * time.Minute
)

// ErrUnreadable is the recorded failure of an incomplete backup. It names no keys, because tokens without
// access to them can read events.
var ErrUnreadable = errors.New("the backup was saved, but lacks unreadable records; snakes verify names them")

var errStalled = fmt.Errorf("the backup made no progress for %v; check the destination and the disk", stallTimeout)

// Scheduler takes this node's share of the scheduled backups. All fields except Recipients are
// required, and must not change once Run has been called.
type Scheduler struct {
	// Tracker must have an interval and settings.
	Tracker *Tracker
	// Self is the id of this node.
	Self string
	// Destination is a directory or an S3 URL.
	Destination string
	Recipients  backupstore.Recipients
	// Keys returns the number of keys on this node.
	Keys func() int
	// IsEligible reports whether this node is a synced member that reaches a majority.
	IsEligible func() bool
	// Peers returns the ids of the other members, live or not. View requests the view of one of them.
	Peers func() []string
	View  func(ctx context.Context, id string) (client.Members, error)
	// Write writes an unencrypted backup of all keys.
	Write func(ctx context.Context, w io.Writer) error

	peers  map[string]peerStatus // by id
	growth growth
}

// Run takes backups until ctx is done.
func (s *Scheduler) Run(ctx context.Context) {
	interval := s.Tracker.cfg.Interval
	poll := min(interval/20, maxPoll)
	retry := minRetry
	for {
		delay := rand.N(2 * poll)
		if !s.isDue() {
			delay += min(s.Tracker.untilDue(), checkInterval)
		}
		if sleep.For(ctx, delay) != nil {
			return
		}
		s.growth.sample(uint64(s.Keys()))
		if !s.isDue() {
			retry = minRetry
			continue
		}
		if isClaimed, err := s.claim(ctx); err != nil {
			s.Tracker.RecordFailure(true, err)
		} else if !isClaimed || s.attempt(ctx) {
			continue
		}
		if sleep.For(ctx, min(retry, interval)) != nil {
			return
		}
		retry = min(2*retry, maxRetry)
	}
}

// isDue reports whether a regular or an extra backup is due, as far as this node knows.
func (s *Scheduler) isDue() bool {
	return s.Tracker.untilDue() <= 0 || s.Tracker.isOutdated(&s.growth) || s.mayBeLost()
}

// mayBeLost reports whether the last backup is in a directory of a node that is no longer a member.
func (s *Scheduler) mayBeLost() bool {
	last := s.Tracker.Status().LastScheduled
	return last != nil && last.NodeID != "" && last.NodeID != s.Self && !slices.Contains(s.Peers(), last.NodeID)
}

// claim reports whether this node is to take the backup. If so, the node is marked as running. The
// error is that of mustAbstain.
func (s *Scheduler) claim(ctx context.Context) (bool, error) {
	if !s.IsEligible() || !s.isUnclaimed(ctx) {
		return false, nil
	}
	if abstains, err := s.mustAbstain(); abstains {
		return false, err
	}
	s.Tracker.setRunning(true)
	isClaimed := s.isUnclaimed(ctx) && s.IsEligible()
	abstains, _ := s.mustAbstain() // the next claim reports the error
	isClaimed = isClaimed && !abstains
	s.Tracker.setRunning(isClaimed)
	return isClaimed, nil
}

// isUnclaimed surveys the members, and reports whether a backup is due that none of them is taking.
func (s *Scheduler) isUnclaimed(ctx context.Context) bool {
	requested := time.Now()
	inTime, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	peers := s.Peers()
	statuses := make([]client.BackupStatus, len(peers))
	hasResponded := make([]bool, len(peers))
	var requests sync.WaitGroup
	for i, id := range peers {
		requests.Go(func() {
			if view, err := s.View(inTime, id); err == nil { // otherwise the member counts as absent
				statuses[i] = view.Backups
				hasResponded[i] = true
			}
		})
	}
	requests.Wait()
	known := s.peers
	s.peers = make(map[string]peerStatus)
	for i, id := range peers {
		s.peers[id] = peerStatus{BackupStatus: known[id].BackupStatus}
		if hasResponded[i] {
			s.peers[id] = peerStatus{statuses[i], true}
		}
	}
	s.Tracker.adopt(statuses, requested)
	isTaken := slices.ContainsFunc(statuses, func(status client.BackupStatus) bool { return status.Running })
	// If this node was paused, the survey has timed out without a fault of the members.
	wasPaused := time.Since(requested) > surveyTimeout+time.Second
	return !isTaken && !wasPaused && ctx.Err() == nil && s.isDue()
}

// attempt takes a claimed backup, releases the claim, and reports whether the backup succeeded.
func (s *Scheduler) attempt(parent context.Context) (ok bool) {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	// The watchdog releases the claim itself, because a hung file system ignores ctx.
	var once sync.Once
	fail := func(err error) {
		once.Do(func() {
			if parent.Err() == nil { // a shutdown is not a failure, and another node takes over
				s.Tracker.RecordFailure(true, explainReadOnly(err, s.Destination))
			}
			s.Tracker.setRunning(false)
			cancel()
		})
	}
	watchdog := time.AfterFunc(stallTimeout, func() { fail(errStalled) })
	defer watchdog.Stop()
	if err := s.take(ctx, func() { watchdog.Reset(stallTimeout) }); err != nil {
		fail(err)
		return false
	}
	s.Tracker.setRunning(false)
	return true
}

// explainReadOnly adds the likely cause to the error for a read-only directory.
func explainReadOnly(err error, directory string) error {
	if !errors.Is(err, syscall.EROFS) {
		return err
	}
	return fmt.Errorf("%w; under systemd, run 'systemctl edit snakes' and add ReadWritePaths=%s under [Service]",
		err, directory)
}

// take publishes a backup, applies retention and records the result.
func (s *Scheduler) take(ctx context.Context, onProgress func()) error {
	started := time.Now()
	keys := uint64(s.Keys())
	cfg := s.Tracker.cfg
	var offset time.Duration
	if early := s.Tracker.untilDue(); early > 0 {
		offset = cfg.Interval - early
	}
	// The store is opened each time, so that new credentials take effect.
	store, err := backupstore.Open(ctx, s.Destination, backupstore.Options{})
	if err != nil {
		return err
	}
	defer store.Close()
	options := backupstore.SaveOptions{IsExtra: offset > 0, Recipients: s.Recipients, OnProgress: onProgress}
	// The number is chosen before the data is read, so that a delayed backup sorts as an old one.
	options.Sequence, err = backupstore.NextSequence(ctx, store, backupstore.OwnerOf(cfg.Cluster()))
	if err != nil {
		return err
	}
	saved, err := s.save(ctx, store, options)
	if err != nil {
		return err
	}
	s.growth.handled = keys
	isPruned := s.prune(ctx, store, saved.File)
	holder := s.Self
	if backupstore.IsURL(s.Destination) {
		holder = ""
	}
	s.Tracker.RecordSuccess(started, client.BackupInfo{
		Time:            saved.Header.Time,
		Node:            saved.Header.Node,
		NodeID:          holder,
		Keys:            saved.Trailer.Keys,
		Size:            saved.Size,
		Name:            saved.File,
		SettingsHash:    hashSettings(cfg),
		Offset:          offset.Seconds(),
		RetentionFailed: !isPruned,
	}, "name", saved.File)
	// An immediate retry would lack the same records, so the backup counts for the schedule.
	if len(saved.Unreadable) > 0 {
		s.Tracker.RecordFailure(true, ErrUnreadable, "name", saved.File, "unreadable", len(saved.Unreadable))
	}
	return nil
}

// save streams a backup into store.
func (s *Scheduler) save(
	ctx context.Context, store backupstore.Store, options backupstore.SaveOptions,
) (backupstore.Saved, error) {
	reader, writer := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() { writer.CloseWithError(s.Write(ctx, writer)) })
	defer writing.Wait()
	defer reader.Close()
	return backupstore.Save(ctx, store, reader, options)
}

// prune applies retention after file was published. A failure does not fail the backup, and the next
// backup retries.
func (s *Scheduler) prune(ctx context.Context, store backupstore.Store, file string) (ok bool) {
	log := s.Tracker.cfg.Log
	published, _ := backupstore.ParseName(file) // Save has generated the name
	protected, err := backupstore.Prune(ctx, store, published, s.keep())
	if len(protected) > 0 {
		log.Info("keeping old backups that have more keys than all later ones, in total or in a database; "+
			"remove them if they are not needed", "count", len(protected), "newest", protected[0].String())
	}
	if err == nil || ctx.Err() != nil { // a shutdown is not a failure, and the watchdog reports a stall
		return true
	}
	log.Warn("backup retention failed", "error", err)
	return false
}
