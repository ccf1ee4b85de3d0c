package replication

import (
	"time"

	"github.com/protocol7/snakes/replication/internal/coordinator"
	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/repair"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/version"
)

// Names of the layers below, for programs.
const (
	// DefaultTimeout is the longest wait for a level. This and the two below are longer for large
	// values, see More.
	DefaultTimeout = kv.DefaultTimeout
	// DefaultSilence is how long the default level waits for a replica that does not answer.
	DefaultSilence = kv.DefaultSilence
	// DefaultStragglerTimeout is how long a write continues on replicas that the reply did not wait
	// for.
	DefaultStragglerTimeout = kv.DefaultStragglerTimeout
	// DigestBuckets is how many buckets a digest has, for nodes of commit 9b1b01d.
	DigestBuckets = kv.DigestBuckets
	// WrittenNo: no replica has the write, and none will get it.
	WrittenNo = kv.WrittenNo
	// WrittenUnknown: some replicas may have the write, and clients may see it later.
	WrittenUnknown = kv.WrittenUnknown
	// FenceTime is how long a promise is kept at least.
	FenceTime = kv.FenceTime
	// Format is the highest format of records that this release knows.
	Format = kv.Format
	// MaxKeyBytes is the length of the longest key.
	MaxKeyBytes = kv.MaxKeyBytes
	// MaxValue is the size in bytes of the largest value of a client.
	MaxValue = kv.MaxValue
	// MaxContentType is the length in bytes of the longest content type.
	MaxContentType = kv.MaxContentType
	// OwnPrefix begins all keys of the store's own records.
	OwnPrefix = kv.OwnPrefix
	// OwnEnd is the first string above all keys that begin with OwnPrefix.
	OwnEnd = kv.OwnEnd
	// DeletedType is the content type of a delete that lost a conflict, which is kept as an empty
	// value.
	DeletedType = kv.DeletedType
	// LoserRoom is how many bytes the record of a conflicting value has at most beyond the value.
	LoserRoom = kv.LoserRoom
	// LevelDefault is 3 (the majority from six members on), lowered to the number of members that
	// are live, for reads live and synced, but never below the majority.
	LevelDefault = quorum.LevelDefault
	// LevelOne is one replica.
	LevelOne = quorum.LevelOne
	// LevelQuorum is the majority of the members that should exist.
	LevelQuorum = quorum.LevelQuorum
	// LevelAll is all the members that should exist.
	LevelAll = quorum.LevelAll
	// MaxSpan is how many keys one page of a list has at most.
	MaxSpan = kv.MaxSpan
	// DiskFull: the disk has no room for values.
	DiskFull = quorum.DiskFull
	// MemoryFull: the disk works, but the node has no memory for new keys.
	MemoryFull = quorum.MemoryFull
	// DiskFailed: the disk takes nothing until the node is restarted.
	DiskFailed = quorum.DiskFailed
	// DiskHangs: the disk has not answered for some seconds, and a write may never end.
	DiskHangs = quorum.DiskHangs
	// DefaultTombstoneAge is for how long a tombstone is kept that every node is known to have seen.
	DefaultTombstoneAge = replica.DefaultTombstoneAge
	// KeepTTL makes PutFor write a value that expires when the one before it would have, if at all.
	KeepTTL = coordinator.KeepTTL
	// CopyPresent: the member has a value.
	CopyPresent = coordinator.CopyPresent
	// CopyAbsent: as far as the member knows, the key was never written.
	CopyAbsent = coordinator.CopyAbsent
	// CopyDeleted: the member has a tombstone.
	CopyDeleted = coordinator.CopyDeleted
	// CopyDamaged: the member has a record that it cannot read. It is unknown, not absent.
	CopyDamaged = coordinator.CopyDamaged
	// CopyUnreachable: the member did not answer, or its answer made no sense.
	CopyUnreachable = coordinator.CopyUnreachable
	// DefaultLoserAge is for how long a conflicting value is kept, DefaultLoserBytes how much room
	// all of them have.
	DefaultLoserAge   = replica.DefaultLoserAge
	DefaultLoserBytes = replica.DefaultLoserBytes
	// MaxLosers is how many conflicting values one key keeps, the newest.
	MaxLosers = repair.MaxLosers
	// NextLifeState is the name of the piece of State that stays when the data of a node is given up.
	NextLifeState = replica.NextLifeState
	// DefaultPageBytes is how many bytes a page of a pull has at most, and DefaultPageRecords how
	// many records.
	DefaultPageBytes   = replica.DefaultPageBytes
	DefaultPageRecords = replica.DefaultPageRecords
)

// Names of the layers below, for programs.
var (
	// ErrNotReady is wrapped by the errors of a node that has not joined a cluster yet, and of one
	// that is not synced and is asked for a pull or a look-up.
	ErrNotReady = kv.ErrNotReady
	// ErrPullGone is returned for a pull that is not open on the answering node, or not any more.
	ErrPullGone = kv.ErrPullGone
	// ErrNotSent is wrapped by errors of Peers for a request that never left this node, because too
	// many were waiting or its context ended first.
	ErrNotSent = kv.ErrNotSent
	// ErrUnheard is wrapped by errors of Peers for a request that the other node may have carried
	// out: this node had no room for the answer, or a retry was refused.
	ErrUnheard = kv.ErrUnheard
	// ErrBehind is returned for a backup, a restore as new or a watch on a node that lacks writes
	// which other nodes have.
	ErrBehind = kv.ErrBehind
	// ErrClosed is returned by calls to a Coordinator after its Close.
	ErrClosed = kv.ErrClosed
	// ErrFenced is wrapped by Store errors for a record or promise whose version is below an
	// existing promise for the same key.
	ErrFenced = kv.ErrFenced
	// ErrTimeless is returned by PutFor if this node has not compared its clock with enough members
	// to know the time.
	ErrTimeless = kv.ErrTimeless
	// ErrUnknownRequest is wrapped by the errors of Peers for a request that the other node does
	// not know, because it runs an older release.
	ErrUnknownRequest = kv.ErrUnknownRequest
	// ErrBadLevel is wrapped by ParseLevel's errors.
	ErrBadLevel = quorum.ErrBadLevel
	// ErrBadKey is wrapped by the errors that ValidKey and other functions return for an invalid
	// key.
	ErrBadKey = kv.ErrBadKey
	// ErrNotFound is returned by reads of a key that was never written or has been deleted.
	ErrNotFound = kv.ErrNotFound
	// ErrDamaged is returned by a Store for a record that exists but is corrupt or unreadable.
	ErrDamaged = kv.ErrDamaged
	// ErrUnread is an ErrDamaged that may be temporary, because it was caused by a disk error.
	ErrUnread = kv.ErrUnread
	// ErrReadOnly is returned by writes to a Store after its disk has failed.
	ErrReadOnly = kv.ErrReadOnly
	// ErrDiskFull is returned by writes for which there is not enough disk space.
	ErrDiskFull = kv.ErrDiskFull
	// ErrMemoryFull is returned by writes of new keys that Config.Admit rejects.
	ErrMemoryFull = kv.ErrMemoryFull
	// ErrDiskHangs is returned by Store.Writable while the disk is unresponsive.
	ErrDiskHangs = kv.ErrDiskHangs
	// ErrBadSpan is wrapped by the errors that functions return for an invalid Span.
	ErrBadSpan = kv.ErrBadSpan
	// ErrUnknownMarker is returned by DeletePrefix if this node cannot find out what there was when
	// the deletion began.
	ErrUnknownMarker = coordinator.ErrUnknownMarker
	// ErrGoneBack is wrapped by the reason why a node takes its data for an old copy of itself.
	ErrGoneBack = replica.ErrGoneBack
)

// Names of the layers below, for programs.
type (
	// Config configures a Node. SyncLimit and all fields after it may be zero; the others are
	// required.
	Config = replica.Config

	// Record is a versioned value or tombstone stored under a key. A tombstone marks the key as
	// deleted.
	Record = kv.Record
	// Meta is the metadata of a record.
	Meta = kv.Meta
	// Held identifies the current record of a key, without its value.
	Held = kv.Held
	// Entry is a key and the metadata of its record.
	Entry = kv.Entry
	// Span is a range of keys in byte order: the first Limit keys (1 to MaxSpan) that start with
	// Prefix and sort after After.
	Span = kv.Span
	// Stretch contains one node's entries within a Span, in ascending key order.
	Stretch = kv.Stretch
	// Store durably stores one record per key and the set of dots that this node has seen.
	Store = kv.Store
	// Outcome is the result of Store.Apply for one record.
	Outcome = kv.Outcome
	// LossError is the Err of an Outcome for a record that was not applied because it would have
	// discarded a value that the writer of the newer record may not have seen.
	LossError = kv.LossError
	// ConflictError is the preferred name for LossError.
	ConflictError = kv.ConflictError
	// Loser is a conflicting value, a sibling in Riak: it was overwritten although the node that
	// wrote the newer record had not seen it. It may also be a delete that lost to a newer value.
	Loser = kv.Loser
	// LoserStats are the numbers of the conflicting values on a node.
	LoserStats = replica.LoserStats
	// State keeps small pieces of data durably, beside the records of a Store.
	State = replica.State

	// Peers carries requests to other nodes.
	Peers = kv.Peers
	// Call is a call to another node that was begun.
	Call = kv.Call
	// Status is what two nodes report of themselves in an exchange.
	Status = kv.Status
	// Reported is what one node has reported to others as seen.
	Reported = kv.Reported
	// Pull is what one node offers to another that lacks it.
	Pull = kv.Pull
	// Page is a part of a pull.
	Page = kv.Page
	// PromiseRequest is the Prepare message of Paxos: a coordinator asks a replica for the promise to
	// accept no record of a key below a version.
	PromiseRequest = kv.PromiseRequest
	// FencedError rejects a record or promise whose version is below an existing promise.
	FencedError = kv.FencedError

	// Members says which nodes are the replicas at this moment.
	Members = quorum.Members
	// View is the members and rosters at one moment.
	View = quorum.View
	// Member is one node of a View.
	Member = quorum.Member
	// Disk says in a word what keeps a node's disk from taking writes; it is empty if nothing is
	// known to.
	Disk = quorum.Disk
	// Level is how many replicas must take part in a request: a count of 1 or more, or one of the
	// constants.
	Level = quorum.Level
	// Receipt says which replicas took part in a request.
	Receipt = kv.Receipt
	// Written is what a failed write may have left behind.
	Written = kv.Written
	// QuorumError is returned by requests in which fewer replicas took part than the level needs.
	QuorumError = kv.QuorumError
	// Cause is why one replica took no part.
	Cause = kv.Cause
	// UnseenError says that this node has not seen a write that a read names.
	UnseenError = kv.UnseenError

	// Coordinator serves requests on behalf of all replicas.
	Coordinator = coordinator.Coordinator
	// Result is what WriteAll and GetAll return for one key.
	Result = coordinator.Result
	// CoordinatorStats counts the requests that a Coordinator was given since it was made.
	CoordinatorStats = coordinator.CoordinatorStats
	// Outcomes counts how requests of one kind ended.
	Outcomes = coordinator.Outcomes
	// ConditionError is returned by PutIf and DeleteIf if the condition does not hold, and by Update
	// if the change left the record as it was.
	ConditionError = coordinator.ConditionError
	// PanicError is returned by Update, PutIf and DeleteIf if their function has panicked.
	PanicError = coordinator.PanicError
	// Listing is a page of live keys, ascending.
	Listing = coordinator.Listing
	// Conflict is a key with conflicting values.
	Conflict = coordinator.Conflict
	// Conflicts is a page of them.
	Conflicts = coordinator.Conflicts
	// PrefixDeletion says which keys a DeletePrefix deletes: those that begin with Prefix, come
	// after After and had their value when it began.
	PrefixDeletion = coordinator.PrefixDeletion
	// PrefixDeleted is what a DeletePrefix has done.
	PrefixDeleted = coordinator.PrefixDeleted
	// Inspection is what the members have under one key.
	Inspection = coordinator.Inspection
	// Copy is what one member has under a key.
	Copy = coordinator.Copy
	// CopyState is the state of a Copy, in the words that users see.
	CopyState = coordinator.CopyState
	// Backup is the data of this node, once the node has everything that the others had.
	Backup = coordinator.Backup
	// Restore merges the records of a backup into the cluster.
	Restore = coordinator.Restore
	// RestoreOptions say how to restore.
	RestoreOptions = coordinator.RestoreOptions
	// Restored counts what a restore made of the records of a backup.
	Restored = coordinator.Restored

	// Replica is the storing side of a node, which serves its own coordinator and the other nodes.
	Replica = replica.Replica
	// ClusterTime is the time by which values expire, whatever becomes of the wall clocks.
	ClusterTime = replica.ClusterTime
	// Memory is what a node remembers beyond the end of its process.
	Memory = replica.Memory
	// Watch delivers the changes on this node: it is a pull by a client that keeps no records.
	Watch = replica.Watch
	// Scope is the keys of a Watch: those that begin with Prefix, or Prefix alone if it is Exact.
	Scope = replica.Scope
	// Batch is what a Watch delivers at once.
	Batch = replica.Batch
	// Step is the next event of all watches that have delivered the same writes.
	Step = replica.Step
	// Marker stands for what was delivered to a client, possibly by another node.
	Marker = replica.Marker

	// Monitor is the failure detector: it exchanges Status with every other member again and again.
	Monitor = repair.Monitor
	// PeerStatus is what is known of a peer since its last exchange with this node.
	PeerStatus = repair.PeerStatus
	// Syncer is the asking side of catch-up: it pulls from other nodes what this one lacks.
	Syncer = repair.Syncer
	// SyncStats counts what a Syncer did since it was made.
	SyncStats = repair.SyncStats
	// SyncProgress is how far the pull under way has got, in keys.
	SyncProgress = replica.SyncProgress
	// Collector drops tombstones once no older write of their keys can arrive any more.
	Collector = repair.Collector
	// CollectorStats is what a Collector has done, and what it cannot do yet.
	CollectorStats = repair.CollectorStats
)

// More returns how much longer a call with so many bytes of values may take: the time of what is
// above 1 MiB at 8 MiB a second.
func More(bytes int) time.Duration { return kv.More(bytes) }

// DigestOf returns a 64-bit hash of key and version.
func DigestOf(key string, v version.Version) uint64 { return kv.DigestOf(key, v) }

// BucketsOf returns the digest of each of the DigestBuckets buckets. It goes through all records.
func BucketsOf(s Store) []uint64 { return kv.BucketsOf(s) }

// ContentsOf returns the undamaged records in the given buckets. It goes through all records.
func ContentsOf(s Store, buckets []int) []Held { return kv.ContentsOf(s, buckets) }

// BucketOf returns the bucket of key in a digest, from 0 to DigestBuckets-1, the same on every
// node.
func BucketOf(key string) int { return kv.BucketOf(key) }

// ParseFenced reads what FencedError.Error wrote.
func ParseFenced(text string) *FencedError { return kv.ParseFenced(text) }

// OwnKey reports whether key is one of the store's own keys.
func OwnKey(key string) bool { return kv.OwnKey(key) }

// PlainKey reports whether key is 1 to MaxKeyBytes ASCII letters and digits.
func PlainKey(key string) bool { return kv.PlainKey(key) }

// ValidKey returns nil if key is a valid key of a client or of the store, else an error that wraps
// ErrBadKey and says what is wrong.
func ValidKey(key string) error { return kv.ValidKey(key) }

// ParseLevel reads "one", "quorum", "all", or a count of at least 1 in up to 9 decimal digits.
func ParseLevel(s string) (Level, error) { return quorum.ParseLevel(s) }

// Majority returns the smallest number of n members of which any two sets share a member.
func Majority(n int) int { return quorum.Majority(n) }

// NewView returns v with all fields set. before is the View that it replaces, nil if there is none.
func NewView(v View, before *View) *View { return quorum.NewView(v, before) }

// DiskOf returns the word for an error of Store.Writable.
func DiskOf(err error) Disk { return quorum.DiskOf(err) }

// HeldStates returns the names of the pieces of State in which a node of preview 2 (commit 8d16b80)
// kept conflicting values while a member ran preview 1 (commit e7419cd), which refuses such
// records.
func HeldStates() []string { return repair.HeldStates() }
