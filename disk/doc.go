// Package disk stores a node's records durably, as one file per key behind a write-ahead journal.
//
// [Store] is the replication.Store of a real node. It compares versions but never creates them, and
// knows nothing about quorums, members or HTTP. It also holds the node's other durable state: its
// id, the origins it has used for versions, the floor of its clock (see [Store.RegisterOrigin]),
// and small named pieces of state (see [Store.SaveState]). DESIGN.md explains the design decisions.
//
//	store, err := disk.Open(disk.Config{Dir: "data", Logger: logger})
//	if err != nil {
//		return err
//	}
//	defer store.Close()
//	floor, err := store.RegisterOrigin(origin) // start the clock above floor, then stamp with origin
//
// # Write path
//
//	Apply ──> journal: one sync for all waiting writers ──> index and dirty set: visible, acknowledged
//	                                                          │ flush: immediate if idle, later under load
//	                                                          v
//	                                         the key's file, overwritten in place, not synced
//	                                                          │ checkpoint: every 128 MiB of journal,
//	                                                          v             and at Close
//	               all files synced, snapshot of the index written and synced, old segments removed
//
// This is the write path of an LSM tree, with key files instead of sorted runs. A record stays in the
// journal until its file is known to be synced, and after a crash the next process writes the file
// again. Until a record is flushed, Get reads it from memory, or from the journal if the dirty set is
// large. Recently flushed or read values are cached. While the store is in use, the flusher also syncs
// files between checkpoints. That keeps latency even, but durability does not depend on it.
//
// # Terms
//
//   - index: the in-memory metadata of every key; see package index.
//   - dirty set: the records that are in the journal but not yet in their files, like a memtable.
//   - flush: writing the dirty set to files.
//   - cache: values that were flushed or read from files, up to Config.CacheBytes.
//   - checkpoint: syncing all files, writing a snapshot, and removing the segments that are no
//     longer needed.
//   - snapshot: a file with the index and the seen set as of the end of a segment. Two snapshot
//     files are written alternately.
//   - renewal: a record that keeps the value of its predecessor, usually to change the TTL. Its
//     journal entry refers to its base, an earlier entry that has the value.
//   - tombstone: the record of a deleted key. It has no file and exists only in the journal and the
//     snapshots.
//   - seen set: the dots of all writes that this node has seen, whether or not it still has their
//     records.
//   - damaged record: a record whose file is missing or corrupt, or has returned I/O errors for a
//     minute.
//   - unread record: a record whose file returns I/O errors, whether or not it counts as damaged
//     yet.
//   - journal-only record: a record that stays in the journal because its file cannot be written,
//     although the disk works.
//   - failed store: a store that is read-only until the next restart because of a disk error.
//   - dropped tombstone: a tombstone that was removed after all nodes had it; see [Store.Drop].
//   - archive: all of the node's data, moved aside so that the node can restart empty. Archives are
//     kept unless the caller trims them; see [Store.Archive] and [Store.TrimArchive].
//   - promise: as in Paxos, a commitment not to accept a record of a key below a given version,
//     unless a majority has that record; see [Store.PromiseAll] and [Store.Adopt].
//   - horizon: a durable promise for all keys, slightly in the future. Promises below it need no
//     sync. It is enforced only by the process that finds it in the journal, normally after a
//     crash.
//   - headroom: the disk space that values may not use, reserved for deletes and the next
//     checkpoint.
//   - ballast: a file that is removed when other programs fill the disk, so that small writes still
//     succeed.
//   - relog: appending data that exists only in older segments to the journal again, so that those
//     segments can be removed.
//
// # Layout
//
//	format              one line, "snakes data format 2", or 3 since the first renewal, 4 since the
//	                    first database, or 5 since the first database 0;
//	                    Open upgrades 1 and rejects anything else
//	lock                locked by the process that has the directory open; contains its pid
//	node                the node id, 32 hexadecimal digits
//	keys/2c/foo         a record other than a tombstone: one header line, then the raw value
//	keys/held/<64 hex>  only in archives: a journal-only record, named by the SHA-256 of its key
//	journal/<16 hex>    a journal segment; see package journal
//	journal/spare*      files of removed segments, kept for reuse; removed by Open and Close
//	index-a, index-b    the two snapshots
//	fences/<16 hex>     a segment of the promise journal
//	begin               after archiving: the origins and clock floor to continue with
//	state/roster        named state
//	state/loss          the data lost from the journal, and whether an operator has accepted the loss
//	state/redis-import  the receipt of an import with --redis-dir
//	aside/<time>-<why>/ an archive, laid out like this directory; contains "settled" once merged
//	setting-aside       exists while data is being archived
//	import.partial/     while Populate prepares the first data; renamed to import.complete/ and moved up
//	reserve             the ballast
//	tmp/                files being written; emptied by Open
//
// Directories have mode 0700 and files 0600. The names of key files are distinct even on
// case-insensitive file systems.
//
// # Invariants
//
// Durability:
//
//   - Anything that was acknowledged, or returned by Lookup, Get, Scan, Seen or LoadState, survives
//     a kill at any instruction and a power cut. This holds on Linux, on file systems that
//     implement sync correctly. Package test/power tests it on ext4, both directly and behind a
//     FUSE server. The same is expected on macOS. On Windows, directory entries cannot be synced.
//   - If a key's file is empty or partially written, its record is in a segment that is kept. The
//     store never reads such a file, although a person might. On an idle store, files are up to
//     date within a second.
//   - Segments are removed oldest first. A segment is removed only when all of its contents are
//     synced elsewhere (tombstones in later segments) and covered by a synced snapshot. The
//     other snapshot stays usable, together with the segments that it needs. A checkpoint that lags
//     behind the writers replaces both snapshots, one at a time.
//   - No checkpoint starts between a renewal and its base, so neither replay nor the removal of
//     segments separates them.
//   - The format is durably 3 while any segment contains a renewal. It is never lowered.
//   - Archiving is atomic across crashes: Open completes an interrupted archive before it writes
//     anything new. Only [Store.TrimArchive] deletes from an archive.
//
// Versions and the seen set:
//
//   - The known version of a key never decreases (I1), with two exceptions. If even the header line
//     of a damaged file is unreadable, any record replaces it. And a dropped tombstone is
//     forgotten; a power cut may bring that tombstone back, but nothing older.
//   - A dot becomes durable together with its record, or after that record or a newer record of the
//     same key.
//   - The seen set is exact and survives restarts. It includes dots whose records were overwritten,
//     dots whose records were never stored because newer ones existed, and dots merged from another
//     node's seen set (see [Store.Unite]).
//   - For each dot that Seen returns, Lacking knows its record or a newer record of its key, unless
//     the newest record was dropped.
//   - Digest always matches the live records that Scan yields.
//   - Neither dropping nor archiving lowers the clock floor.
//   - A promise holds for replication.FenceTime, even across crashes, which may widen it to a
//     horizon. Replay accepts records regardless of promises, because those records were accepted
//     before the promises were made. A promise for the head of a database never expires.
//
// # Damaged files
//
// Each record has one checksum for the header line and one for the value. Get verifies both, which
// detects flipped bits and truncated files. If a file is corrupt or missing and the journal still
// has the record, the file is written again. Otherwise the key is damaged, and Get returns an
// error, never "not found". The key stays damaged until the file becomes readable, or until the
// same record or a newer one is applied. The store does not remove or rename the file.
//
// The digest omits damaged records, and Lacking reports its result as incomplete for nodes that may
// lack them. A damaged tombstone can be dropped like any other. With a valid snapshot, Open reads
// no key files, so damage is found later, by the scrub or by a Get that reads the file.
//
// An I/O error for a single file does not prove that the record is corrupt. The cause may be
// temporary, such as a wrong owner or an unreachable file server. Get then returns
// replication.ErrTemporarilyUnreadable, and the record stays in the digest for a minute. After that it counts as
// damaged, so that other nodes send it. In both states the store retries the read every few seconds
// and on each Get, and the record recovers as soon as one read succeeds.
//
// # Damaged snapshots, journal and promises
//
// If a snapshot is corrupt or incomplete, Open uses the other one and replays more of the journal.
// A new store starts with an empty snapshot, which relies on the first segment. Without any
// snapshot, Open reads the headers of all files and takes the seen set from the journal.
//
// If the journal is corrupt, Open logs the loss. Past the corruption it still accepts records, but
// not dots without records, because those may depend on the lost entries. The seen set may
// therefore be smaller than the one this node reported to its peers, as if an old copy had been
// restored. Package replication compares the two, and the node then archives its data and restarts.
// Corruption of the very last frame is indistinguishable from an unfinished write. If the base of a
// renewal is lost, so is the renewal.
//
// If a journal sector is still unreadable after ten seconds, the frames that overlap it are lost,
// and its segment receives no more writes. An unreadable sector in a segment's header loses all
// frames of that segment.
//
// In both cases Open then reads the headers of all files, which contain most of the lost records,
// and saves a note of the loss before it writes anything new; see [Store.Loss]. Other nodes may
// never have received the missing writes, so this node must not count for reads until it has caught
// up.
//
// If promises are corrupt or unreadable, their keys are unknown. For FenceTime, the store then
// rejects all records that are older than the time at which it was opened.
//
// # Full disk
//
// Values must leave headroom, in both bytes and inodes. A value that would use the headroom is
// rejected with ErrDiskFull and changes nothing. All other operations continue, and deleting keys
// frees space as their files are removed. The store checks the free space every second. Package
// internal/headroom has the rules.
//
// A value that adds no data, such as a TTL renewal, may use the headroom. It must leave the
// ballast, the next journal segment and the space for a checkpoint to deletes.
//
// If other programs use up the headroom, acknowledged values whose files do not fit stay in the
// journal. Deletes and additions to the seen set continue while the journal has space, which is
// between one and almost two segments of 4 MiB. State, snapshots and overwrites within the journal
// may use the ballast. After that, Open, Close, reads and RegisterOrigin still work. Databases
// share that journal space; see [Store.LimitReserve]. btrfs with one device overwrites the journals
// in place. With several devices, after a snapshot, or on ZFS, every write to them needs free blocks.
// Deletes and RegisterOrigin can then fail once the space of the ballast is used.
//
// The index is limited to 32 GiB, of which the last GiB is also headroom. The index space of
// removed keys counts as free only after the next Open. Archiving needs enough space for the files
// of all records, and the following Open needs space for a new journal.
//
// # Write errors and hung disks
//
// Package internal/volume performs the file operations, and classifies their errors.
//
// A single file may be unwritable for reasons of its own: its name is too long for the file system,
// its directory belongs to another user, or a directory has the same name. The record then becomes
// journal-only. Reads get it from the journal, and nothing else waits for it. The store retries the
// file every minute and at Open.
//
// Any other write or rename error, and any sync error, makes the store fail, which leaves it
// read-only. A sync is never retried, because the second attempt may succeed without having written
// anything. Writes that failed this way have an unknown outcome: they are invisible now but may
// appear after a restart. Running out of file descriptors does not count as a disk error.
//
// If the disk hangs, all calls that need it block, possibly forever. After a few seconds
// [Store.Writable] reports the hang, until the disk responds again. When there are no writes,
// [Store.CheckDisk] detects that the disk has failed, hangs or has free space again.
//
// [Store.Stats] has counters for all of these conditions, and Config.Synced reports how long
// writers waited for the disk.
//
// # Goroutines
//
// A [Store] has three long-lived goroutines. One flushes records and makes checkpoints, one runs
// the scrub, which slowly and continuously reads all files, and one retries failed reads. Open
// starts them, and Close and Archive stop them. A fourth goroutine sorts the keys after Open and
// then exits. If the files are not cached, Open also starts the warm-up, which only reads files
// into the page cache. Close waits for no more than its disk requests in flight.
package disk
