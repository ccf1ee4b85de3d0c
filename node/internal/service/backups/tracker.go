package backups

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/client"
)

// stateName is the name of the Tracker's entry in the node's saved state.
const stateName = "backups"

// State stores small named values durably. Package disk implements it.
type State interface {
	LoadState(name string) ([]byte, error)
	SaveState(name string, data []byte) error
}

// TrackerConfig configures a [Tracker]. All fields except Interval and Settings are required.
type TrackerConfig struct {
	// Cluster returns the name and id of the cluster. The id is empty while the node is joining.
	Cluster func() (name, id string)
	// Interval is the interval of scheduled backups, or 0 if this node takes none.
	Interval time.Duration
	Settings client.BackupSettings
	State    State
	// Log receives an event for each backup that this node takes.
	Log hclog.Logger
}

// Tracker records the backups of this node, and the newest backups of the cluster that it has
// learned of. It is safe for concurrent use.
type Tracker struct {
	cfg     TrackerConfig
	changed chan struct{} // signals Run to save the history; has a buffer of one

	mu        sync.Mutex // guards the fields below
	history   history
	isRunning bool
	failure   *client.BackupFailure // of this node's last attempt, if no success has superseded it
	failedAt  time.Time
	counts    Counts

	destinationError string // see Scheduler.CheckDestination
}

// history is the saved part of a Tracker.
type history struct {
	ClusterID string `json:"cluster_id"`
	Last      entry  `json:"last"`
	Scheduled entry  `json:"scheduled"`
	// Restored is the end of the last restore through this node.
	Restored entry `json:"restored,omitzero"`
	// SettingsHash identifies the latest settings of this node with which a backup has succeeded.
	SettingsHash string `json:"settings_hash,omitempty"`
}

// entry is a successful backup. The zero value means none.
type entry struct {
	Info client.BackupInfo `json:"info"`
	// Started is the start of the backup by this node's clock. In memory it has a monotonic reading.
	Started time.Time `json:"started"`
}

// age returns the time since the backup started. The monotonic clock stops while the machine is
// suspended, and the wall clock can be set back. The higher age at worst causes an early backup.
func (e entry) age(now time.Time) time.Duration {
	return max(now.Sub(e.Started), now.Round(0).Sub(e.Started))
}

// report returns the backup with its current age, or nil.
func (e entry) report() *client.BackupInfo {
	if e.Started.IsZero() {
		return nil
	}
	e.Info.Age = e.age(time.Now()).Seconds()
	return &e.Info
}

// advance replaces e if other is newer, and reports whether it did.
func (e *entry) advance(other entry) bool {
	if now := time.Now(); !e.Started.IsZero() && other.age(now) >= e.age(now) {
		return false
	}
	*e = other
	return true
}

// resume attaches a saved entry to the monotonic clock.
func (e *entry) resume() {
	now := time.Now()
	if age := now.Sub(e.Started); e.Started.IsZero() || age < 0 {
		*e = entry{}
	} else {
		e.Started = now.Add(-age)
	}
}

// NewTracker returns a Tracker with the saved history. If that is unreadable, the history starts
// empty, which at worst causes an early backup.
func NewTracker(cfg TrackerConfig) *Tracker {
	t := &Tracker{cfg: cfg, changed: make(chan struct{}, 1)}
	data, err := cfg.State.LoadState(stateName)
	if err == nil {
		err = json.Unmarshal(data, &t.history)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Log.Warn("cannot read the time of the last backup", "error", err)
		t.history = history{}
	}
	t.history.Last.resume()
	t.history.Scheduled.resume()
	t.history.Restored.resume()
	return t
}

// lock locks t.mu, and drops the history if it belongs to another cluster.
func (t *Tracker) lock() {
	_, id := t.cfg.Cluster()
	t.mu.Lock()
	if id != "" && id != t.history.ClusterID {
		t.history = history{ClusterID: id}
	}
}

// Status returns the backup status for this node's view of the cluster.
func (t *Tracker) Status() client.BackupStatus {
	t.lock()
	defer t.mu.Unlock()
	status := client.BackupStatus{
		Owner:         string(backupstore.OwnerOf(t.cfg.Cluster())),
		Interval:      t.cfg.Interval.Seconds(),
		Settings:      t.cfg.Settings,
		Running:       t.isRunning,
		Last:          t.history.Last.report(),
		LastScheduled: t.history.Scheduled.report(),

		DestinationError: t.destinationError,
	}
	// A manual backup does not show that the destination of scheduled backups works.
	if t.failure != nil {
		success := t.history.Last
		if t.failure.Scheduled {
			success = t.history.Scheduled
		}
		if success.Started.Before(t.failedAt) {
			failure := *t.failure
			failure.Age = time.Since(t.failedAt).Seconds()
			status.Failure = &failure
		}
	}
	return status
}

// Stats is the state of a node's backups.
type Stats struct {
	client.BackupStatus
	Counts
}

// Counts counts the backups that a node has taken since it started.
type Counts struct {
	Scheduled, Manual struct{ Succeeded, Failed uint64 }
}

// Metrics returns the values of the backup metrics.
func (t *Tracker) Metrics() Stats {
	status := t.Status()
	t.mu.Lock()
	defer t.mu.Unlock()
	return Stats{BackupStatus: status, Counts: t.counts}
}

// RecordSuccess records a complete backup of all keys that this node has taken. started must come
// from time.Now, and fields are added to the event.
func (t *Tracker) RecordSuccess(started time.Time, info client.BackupInfo, fields ...any) {
	isScheduled := info.Name != ""
	t.lock()
	t.history.Last.advance(entry{info, started})
	if isScheduled {
		t.history.Scheduled.advance(entry{info, started})
		t.history.SettingsHash = hashSettings(t.cfg)
		t.destinationError = ""
		t.counts.Scheduled.Succeeded++
	} else {
		t.counts.Manual.Succeeded++
	}
	t.mu.Unlock()
	t.cfg.Log.Info("backup completed", append([]any{
		"scheduled", isScheduled, "keys", info.Keys, "bytes", info.Size,
		"duration", time.Since(started).Round(time.Millisecond),
	}, fields...)...)
	t.requestSave()
}

// RecordFailure records a backup that this node has not completed. fields are added to the event.
func (t *Tracker) RecordFailure(isScheduled bool, err error, fields ...any) {
	previous := t.Status().Failure
	t.mu.Lock()
	if isScheduled {
		t.counts.Scheduled.Failed++
	} else {
		t.counts.Manual.Failed++
	}
	if isScheduled || previous == nil || !previous.Scheduled {
		t.failedAt = time.Now()
		t.failure = &client.BackupFailure{Scheduled: isScheduled, Reason: err.Error()}
	}
	t.mu.Unlock()
	t.cfg.Log.Error("backup failed", append([]any{"scheduled", isScheduled, "error", err}, fields...)...)
}

// adopt merges the statuses of other members, which were requested at the given time. Counting ages
// from the request makes backups seem slightly older, never newer, however often they are passed on.
func (t *Tracker) adopt(statuses []client.BackupStatus, requested time.Time) {
	isChanged := false
	merge := func(into *entry, info *client.BackupInfo) {
		if info != nil && into.advance(entry{*info, requested.Add(-time.Duration(info.Age * float64(time.Second)))}) {
			isChanged = true
		}
	}
	t.lock()
	for _, status := range statuses {
		merge(&t.history.Last, status.Last)
		merge(&t.history.Scheduled, status.LastScheduled)
	}
	if own := hashSettings(t.cfg); t.history.Scheduled.Info.SettingsHash == own {
		t.history.SettingsHash = own
	}
	t.mu.Unlock()
	if isChanged {
		t.requestSave()
	}
}

// RecordRestore records that a restore has changed the data, which makes an extra backup due.
func (t *Tracker) RecordRestore() {
	t.lock()
	t.history.Restored = entry{Started: time.Now()}
	t.mu.Unlock()
	t.requestSave()
}

// isOutdated reports whether a restore, new settings or growth have outdated the last scheduled backup.
func (t *Tracker) isOutdated(g *growth) bool {
	t.lock()
	defer t.mu.Unlock()
	h := &t.history
	return h.Restored.Started.After(h.Scheduled.Started) || h.SettingsHash != hashSettings(t.cfg) ||
		g.exceeds(h.Scheduled.Info.Keys)
}

// untilDue returns the time until the next regular backup, which is not positive if one is due.
func (t *Tracker) untilDue() time.Duration {
	t.lock()
	defer t.mu.Unlock()
	if t.history.Scheduled.Started.IsZero() {
		return 0
	}
	offset := time.Duration(t.history.Scheduled.Info.Offset * float64(time.Second))
	return t.cfg.Interval - offset - t.history.Scheduled.age(time.Now())
}

func (t *Tracker) setRunning(isRunning bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isRunning = isRunning
}

func (t *Tracker) requestSave() {
	select {
	case t.changed <- struct{}{}:
	default: // a save is already pending
	}
}

// Run saves the history whenever it changes, until ctx is done. Saving in the background lets a
// node complete a backup while its disk does not accept writes.
func (t *Tracker) Run(ctx context.Context) {
	for {
		select {
		case <-t.changed:
			t.save()
		case <-ctx.Done():
			if len(t.changed) > 0 {
				t.save()
			}
			return
		}
	}
}

func (t *Tracker) save() {
	t.lock()
	saved := t.history
	t.mu.Unlock()
	data, err := json.Marshal(saved)
	if err == nil {
		err = t.cfg.State.SaveState(stateName, data)
	}
	if err != nil {
		t.cfg.Log.Warn("cannot save the time of the last backup", "error", err)
	}
}
