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

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/sleep"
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

var errStalled = fmt.Errorf("the backup made no progress for %v; check the destination and the disk", stallTimeout)

// Scheduler takes this node's share of the scheduled backups. All fields except Recipients are
// required, and must not change once Run has been called.
type Scheduler struct {
	// Tracker must have an interval.
	Tracker *Tracker
	// Destination is a directory or an S3 URL.
	Destination string
	Recipients  backupstore.Recipients
	// Keep is the number of backups to retain.
	Keep int
	// IsEligible reports whether this node is a synced member that reaches a majority.
	IsEligible func() bool
	// Peers returns the ids of the other live members, and View requests the view of one of them.
	Peers func() []string
	View  func(ctx context.Context, id string) (client.Members, error)
	// Write writes an unencrypted backup of all keys.
	Write func(ctx context.Context, w io.Writer) error
}

// Run takes backups until ctx is done.
func (s *Scheduler) Run(ctx context.Context) {
	interval := s.Tracker.cfg.Interval
	poll := min(interval/20, maxPoll)
	retry := minRetry
	for {
		// Waking up every minute notices that the node has joined a cluster with a different history.
		delay := min(max(s.Tracker.untilDue(), 0), time.Minute) + rand.N(2*poll)
		if sleep.For(ctx, delay) != nil {
			return
		}
		if s.Tracker.untilDue() > 0 {
			retry = minRetry
			continue
		}
		if !s.claim(ctx) || s.attempt(ctx) {
			continue
		}
		if sleep.For(ctx, min(retry, interval)) != nil {
			return
		}
		retry = min(2*retry, maxRetry)
	}
}

// claim reports whether this node is to take the backup. If so, the node is marked as running.
func (s *Scheduler) claim(ctx context.Context) bool {
	if !s.IsEligible() || !s.isUnclaimed(ctx) {
		return false
	}
	s.Tracker.setRunning(true)
	isClaimed := s.isUnclaimed(ctx) && s.IsEligible()
	s.Tracker.setRunning(isClaimed)
	return isClaimed
}

// isUnclaimed surveys the members, and reports whether a backup is due that none of them is taking.
func (s *Scheduler) isUnclaimed(ctx context.Context) bool {
	requested := time.Now()
	inTime, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	peers := s.Peers()
	statuses := make([]client.BackupStatus, len(peers))
	var requests sync.WaitGroup
	for i, id := range peers {
		requests.Go(func() {
			if view, err := s.View(inTime, id); err == nil { // otherwise the member counts as absent
				statuses[i] = view.Backups
			}
		})
	}
	requests.Wait()
	s.Tracker.adopt(statuses, requested)
	isTaken := slices.ContainsFunc(statuses, func(status client.BackupStatus) bool { return status.Running })
	// If this node was paused, the survey has timed out without a fault of the members.
	wasPaused := time.Since(requested) > surveyTimeout+time.Second
	return !isTaken && !wasPaused && ctx.Err() == nil && s.Tracker.untilDue() <= 0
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

// take publishes a backup, records it and applies retention.
func (s *Scheduler) take(ctx context.Context, onProgress func()) error {
	started := time.Now()
	store, err := backupstore.Open(s.Destination) // each time, so that new credentials take effect
	if err != nil {
		return err
	}
	defer store.Close()
	name := backupstore.Name{Owner: backupstore.OwnerOf(s.Tracker.cfg.Cluster()), IsEncrypted: len(s.Recipients) > 0}
	// The number is chosen before the data is read, so that a delayed backup sorts as an old one.
	name.Sequence, err = backupstore.NextSequence(ctx, store, name.Owner)
	if err != nil {
		return err
	}
	upload, err := backupstore.NewUpload(ctx, store, name.Stem())
	if err != nil {
		return err
	}
	defer upload.Discard()
	upload.OnProgress = onProgress
	header, trailer, err := s.writeVerified(ctx, upload)
	if err != nil {
		return err
	}
	name.Time = header.Time
	name.Keys = trailer.Keys
	if err := upload.Publish(ctx, name.String()); err != nil {
		return err
	}
	s.Tracker.RecordSuccess(started, client.BackupInfo{
		Time: header.Time,
		Node: header.Node,
		Keys: trailer.Keys,
		Size: upload.Size(),
		Name: name.String(),
	}, "name", name.String())
	s.prune(ctx, store, name)
	return nil
}

// writeVerified writes a backup to w, and verifies it before it is encrypted.
func (s *Scheduler) writeVerified(ctx context.Context, w io.Writer) (backup.Header, backup.Trailer, error) {
	encrypted, err := s.Recipients.Encrypt(w)
	if err != nil {
		return backup.Header{}, backup.Trailer{}, err
	}
	reader, writer := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() { writer.CloseWithError(s.Write(ctx, writer)) })
	defer writing.Wait()
	defer reader.Close()
	header, trailer, err := backup.Verify(io.TeeReader(reader, encrypted))
	if err == nil {
		err = encrypted.Close()
	}
	return header, trailer, err
}

// prune applies retention. An error does not fail the backup, and the next backup retries.
func (s *Scheduler) prune(ctx context.Context, store backupstore.Store, published backupstore.Name) {
	log := s.Tracker.cfg.Log
	protected, err := backupstore.Prune(ctx, store, published, s.Keep)
	if err != nil && ctx.Err() == nil {
		log.Warn("cannot remove old backups", "error", err)
	}
	for _, name := range protected {
		log.Info("keeping an old backup because it has more keys than all later ones; remove it if it is not needed",
			"name", name.String())
	}
}
