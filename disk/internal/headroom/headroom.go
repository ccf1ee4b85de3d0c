package headroom

import "math"

const (
	// Segments and Files are the journal segments and the inodes that values must leave free.
	Segments = 2
	Files    = 64
	// FileOverhead is the most that the file of a value takes besides the value: the rest of its
	// last block, and the header line.
	FileOverhead = 4 << 10
	// KeyDirs is the number of directories for the files of values. They are created on demand.
	KeyDirs = 256
	// Unlimited stands for free space that the file system does not report.
	Unlimited = math.MaxInt64 / 4
)

// Amount is an amount of disk space.
type Amount struct{ Bytes, Files int64 }

// Backlog describes the acknowledged records whose files are out of date.
type Backlog struct {
	// Records is their number. Removals of them remove a file, and Overwrites replace an existing one.
	Records, Removals, Overwrites int64
	// ValueBytes is the total length of their values.
	ValueBytes int64
}

// Journal describes the write-ahead journal.
type Journal struct {
	// Bytes is its size, SegmentBytes that of one segment, and UsedBytes the used part of the current segment.
	Bytes, SegmentBytes, UsedBytes int64
	// Allocated is the number of further segments that need no new disk space.
	Allocated int64
	// HasCheckpoint is false until the first checkpoint, which takes a segment and frees none.
	HasCheckpoint bool
}

// State is the input of Decide. No number may be negative or exceed Unlimited.
type State struct {
	// Free is what the file system reports.
	Free Amount
	// Incoming is the space that unacknowledged batches need.
	Incoming Amount
	Backlog  Backlog
	Journal  Journal
	// Values is the number of stored values, including those in the backlog.
	Values int64
	// UnsyncedBytes were written since the last sync. They count again, because btrfs reports them only after it.
	UnsyncedBytes int64
	// UnsyncedJournal is the number of bytes written to journals since that sync. They mostly take no new space, so
	// they count only for LacksBytes, which makes the store sync and decide again.
	UnsyncedJournal int64
	// The next checkpoint writes a snapshot of SnapshotBytes, and appends RelogBytes to the journal.
	SnapshotBytes, RelogBytes int64
	// BallastBytes is the size of the ballast, which exists if HasBallast is set.
	BallastBytes int64
	HasBallast   bool
	// IsFull reports that values are being rejected. They then need more headroom, so that the
	// result does not change with each key.
	IsFull bool
	// HasRenewed reports that a value that adds no data has used the headroom.
	HasRenewed bool
}

// Decision is the result of Decide.
type Decision struct {
	// Need is what must be free for values to be accepted.
	Need Amount
	// LacksBytes and LacksFiles report that less may be free.
	LacksBytes, LacksFiles bool
	// Pressure is the part of the free bytes or inodes that is needed. The flusher must hurry as it approaches 1.
	Pressure float64
	// ForRenewals is the number of bytes that a full disk has left for values that add no data.
	// Checkpoints free their space again, so they may use the headroom.
	ForRenewals int64
	// ForGrowth is a further limit for write-backs that add data, whose space no checkpoint frees.
	ForGrowth int64
	// SpareFiles is the number of files that writes may create on a full disk.
	SpareFiles int64
	// CanCheckpoint reports that a checkpoint can be completed. A failed one takes journal space from deletes.
	CanCheckpoint bool
	// ShouldCheckpoint reports that a full disk would gain from a checkpoint.
	ShouldCheckpoint bool
}

// IsShort reports whether values would use up the headroom.
func (d Decision) IsShort() bool { return d.LacksBytes || d.LacksFiles }

// IsScarce reports whether files must be written without delay, so that later values need not wait for them.
func (d Decision) IsScarce() bool { return d.Pressure > 0.5 || d.IsShort() }

// Decide returns what a store in the given state may write.
func Decide(s State) (d Decision) {
	segment := s.Journal.SegmentBytes
	writes := s.Backlog.Records - s.Backlog.Removals
	newFiles := writes - s.Backlog.Overwrites
	checkpoint := s.SnapshotBytes + s.RelogBytes
	pending := checkpoint + s.Backlog.ValueBytes + writes*FileOverhead + s.UnsyncedBytes
	// Keys are hashed, so every KeyDirs files create more than half of the missing directories.
	missingDirs := int64(KeyDirs) >> (max(0, s.Values-newFiles) / KeyDirs)

	files := newFiles + s.Incoming.Files
	d.Need = Amount{Segments*segment + pending + s.Incoming.Bytes, Files + files + min(files, missingDirs)}
	if s.IsFull {
		d.Need.Bytes += segment
		d.Need.Files += Files
	}
	d.LacksBytes = s.Free.Bytes-s.UnsyncedJournal < d.Need.Bytes
	d.LacksFiles = s.Free.Files < d.Need.Files
	d.Pressure = max(ratio(d.Need.Bytes, s.Free.Bytes), ratio(d.Need.Files, s.Free.Files))

	inodes := s.Free.Files - Files/2
	d.SpareFiles = max(0, max(inodes/2, inodes-missingDirs)-newFiles)
	if s.HasBallast && s.Free.Bytes != Unlimited && newFiles <= inodes {
		d.ForRenewals, d.ForGrowth = s.Journal.share(s.Free.Bytes - pending)
	}

	// A small checkpoint fits into the next segment and the space of the ballast.
	d.CanCheckpoint = s.RelogBytes <= segment/2 && s.SnapshotBytes <= s.BallastBytes || checkpoint <= s.Free.Bytes
	// The first checkpoint must run while there is space for the segment that the second one needs.
	isFirstDue := s.HasRenewed && !s.Journal.HasCheckpoint && s.Free.Bytes >= segment
	d.ShouldCheckpoint = isFirstDue || s.Journal.Bytes > 2*(segment+s.RelogBytes)+s.SnapshotBytes
	return d
}

func ratio(need, free int64) float64 { return float64(need) / float64(max(1, free)) }

// share returns how many of the free bytes renewals and growth may take. Both leave one segment,
// without which no checkpoint could start and deletes would have no journal space. Growth also
// leaves half a segment for heads and renewals, and the segment that the first checkpoint takes.
func (j Journal) share(free int64) (renewals, growth int64) {
	afterOne := free - max(0, 1-j.Allocated)*j.SegmentBytes
	afterTwo := free - max(0, 2-j.Allocated)*j.SegmentBytes
	growth = afterOne - j.SegmentBytes/2
	if !j.HasCheckpoint {
		growth -= j.SegmentBytes
	}
	// Renewals either fit well into the current segment, or may use up the next one.
	return max(0, min(afterOne, j.SegmentBytes*3/4-j.UsedBytes), afterTwo), max(0, growth)
}
