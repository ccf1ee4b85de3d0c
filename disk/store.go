package disk

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/disk/journal"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// Config configures a Store.
type Config struct {
	// Dir is the data directory. Open creates it if it does not exist.
	Dir string
	// Logger gets damage, leftover files and, once, the failure of the disk. Default: nothing is
	// logged.
	Logger hclog.Logger
	// CheckpointBytes is how many bytes of journal cause a checkpoint. 0 means
	// DefaultCheckpointBytes; less than MinCheckpointBytes is raised to that. A lower value syncs
	// all files more often and keeps the journal smaller. The journal may grow to four times this
	// size before writers wait. A segment takes a sixteenth of it, 4 MiB at most.
	CheckpointBytes int64
	// CacheBytes limits the memory for cached values, including bookkeeping; 0 means
	// DefaultCacheBytes. If all values that are read often fit, their reads open no files.
	CacheBytes int64
	// Synced, if not nil, is called after each sync of the journal with its duration, for which
	// writers waited. It must not block.
	Synced func(took time.Duration)
	// Opening, if not nil, gets the progress of Open from when the directory is locked: several
	// times a second unless the disk hangs. Different goroutines may call it, but one at a time. If
	// it returns an error, Open soon returns that error and leaves the directory as a kill would.
	Opening func(Opening) error

	// The fields below are for tests. Zero means the default of the constant or function named.
	fs           fileSystem // newOSFS(Dir)
	ballastBytes int        // defaultBallastBytes
	// segmentBytes is a sixteenth of CheckpointBytes. If it is set, CheckpointBytes has no minimum.
	segmentBytes      int64
	dirtyContentBytes int64         // defaultDirtyContentBytes
	maxDirtyRecords   int           // defaultMaxDirtyRecords
	retryTimeout      time.Duration // that of package journal
	flushWorkers      int           // 1; Open takes more where each file is synced by itself
	// noGoroutines lets only checkpoints and a lack of space flush records.
	noGoroutines   bool
	queryRoom      func() (Room, error) // RoomAt(Dir)
	freeIndexBytes func() int64         // FreeBytes of the index
}

// Store is a replication.Store in a directory. It is safe for concurrent use. [Store.Close] must be
// called to end it.
//
// It has three goroutines, which [Open] starts and Close ends. One flushes records and makes
// checkpoints (see runFlusher); one slowly reads all files again and again (see runScrub); one
// retries failed reads (see readFailures).
type Store struct {
	volume          *volume
	logger          hclog.Logger
	lock            io.Closer
	node            string
	index           *index.Index
	history         *history
	keyLocks        keyLocks
	journal         *journal.Journal
	segmentBytes    int64
	checkpointBytes int64
	maxDirtyRecords int
	// operations counts look-ups and written records; see loadMeter.
	operations atomic.Int64
	isConflict func(loser, winner version.Version) bool // see RefuseConflicts

	// applying is held for reading from before an entry is appended to the journal until its
	// content is published. rotateJournal holds it for writing, so that every entry is either in
	// the old segments and published, or in the new segment.
	applying       sync.RWMutex
	uncheckpointed atomic.Bool // something was appended since the last rotateJournal

	room           atomic.Pointer[Room]      // as of the last Look; nil before
	freeIndexBytes func() int64              // space left in the index
	lookStarted    atomic.Pointer[time.Time] // when the current Look began; nil if there is none

	freeSpace     freeSpaceCache
	writtenBytes  atomic.Int64 // bytes written to key files since Open, about
	syncedBytes   atomic.Int64 // value of writtenBytes when the last syncFiles began
	syncMu        sync.Mutex   // held by syncFiles
	hasGoroutines bool
	scannedFiles  bool // Open found no snapshot and read all files

	pendingDrops        pendingDrops
	promises            promises
	dirty               dirtySet
	loadReplayedOnce    sync.Once // see loadReplayed
	cache               cache
	readFailures        readFailures
	loss                atomic.Pointer[Loss]
	archiveReadFailures readFailures  // the same for files in archives, by path
	flushing            coalescer     // runs flush
	flushWorkers        int           // number of files written at the same time
	retryTimeout        time.Duration // journal.Config.RetryTimeout
	flushSignal         chan struct{} // has an element when there is something to flush
	stop                chan struct{} // closed to end the goroutines
	goroutines          sync.WaitGroup

	stopping atomic.Bool // the goroutines are about to end and must not flush any more

	checkpoints        coalescer // runs checkpoint, which alone uses the next five fields
	postponedUntil     time.Time // no checkpoint before this time
	snapshotGeneration uint64
	keysDirectory      directory
	flushDeadline      time.Time     // when the checkpoint of Close stops flushing; zero before
	snapshotSegment    atomic.Uint64 // the last segment that the last snapshot covers
	snapshotBytes      atomic.Int64  // length of the last snapshot
	checkpointCount    atomic.Uint64 // completed checkpoints
	// checkpointedAt is the time of the last one in nanoseconds since 1970; 0 if there is none.
	checkpointedAt atomic.Int64

	stateMu sync.Mutex // held while state files are used

	// use is held for reading by operations on files, for writing by Close. It guards closed.
	use    sync.RWMutex
	closed bool
}

var _ replication.Store = (*Store)(nil)

// beginOperation begins an operation on files. Unless it returns an error, the caller must call
// endOperation.
func (s *Store) beginOperation() error {
	s.use.RLock()
	if s.closed {
		s.use.RUnlock()
		return fmt.Errorf("store: %w", os.ErrClosed)
	}
	return nil
}

func (s *Store) endOperation() { s.use.RUnlock() }

// NodeID returns the id of this node: 32 lower-case hexadecimal digits, chosen at random when the
// directory was created.
func (s *Store) NodeID() string { return s.node }

// Writable implements replication.Store. It reports what writes and Look have found out. A full
// disk that has space again is noticed within a second or two.
func (s *Store) Writable() error {
	if err := s.hangError(); err != nil && s.volume.failure() == nil {
		return err
	}
	return s.volume.writable()
}

// Probe appends an empty entry to the journal and returns once that entry, and everything before
// it, is durable. If the disk hangs, so does Probe. Any error shows that the disk still answers;
// errors are those of Apply.
func (s *Store) Probe() error {
	if err := s.beginOperation(); err != nil {
		return err
	}
	defer s.endOperation()
	return s.writeProbe()
}

// writeProbe is Probe for callers that have called beginOperation.
func (s *Store) writeProbe() error {
	nothing := encodeHistoryEntry(&history{seen: new(seen.Set)})
	return s.logEntries([][]byte{nothing}, func([]journal.Position) { s.wakeFlusher() }) // many probes fill a segment
}

// Begin durably records that this process stamps versions with origin, which must not be 0. It
// returns the floor of the clock; the caller must start its clock above it. The floor is the
// highest timestamp that this node is known to have stamped, or that a tombstone had which it
// dropped, since other nodes may still have that tombstone. Other timestamps of other nodes do not
// count.
//
// A process may call Begin again with another origin. Errors are those of Apply. ErrDiskFull is
// returned only after very many starts on a disk that was full all the time.
func (s *Store) Begin(origin uint64) (floor version.Timestamp, err error) {
	if origin == 0 {
		return version.Timestamp{}, errors.New("origin must not be 0")
	}
	if err := s.beginOperation(); err != nil {
		return version.Timestamp{}, err
	}
	defer s.endOperation()
	begun := &history{seen: new(seen.Set), ownOrigins: map[uint64]bool{origin: true}}
	if err := s.logHistory(begun, true); err != nil {
		return version.Timestamp{}, err
	}
	return s.history.floor(), nil
}

// Close waits for operations in progress, makes a last checkpoint, so that the next Open is quick,
// and releases the directory. After a burst of writes, if more than some thousand records are
// dirty, Close leaves their files to the next Open. Everything acknowledged is durable even if
// Close fails.
//
// Operations on a closed store that need files return an error that wraps os.ErrClosed. Closing
// again does nothing.
func (s *Store) Close() error {
	s.use.Lock()
	defer s.use.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	s.stopGoroutines()
	if err := errors.Join(s.checkpointAtClose(), s.closeJournals(), s.lock.Close()); err != nil {
		return fmt.Errorf("close store: %w", err)
	}
	return nil
}
