// Package disk stores the records of a node durably: one file per key, behind a write-ahead
// journal.
//
// [Store] is the replication.Store of a real node. It compares versions but never creates one, and
// knows nothing of quorums, members or HTTP. It also stores the few other things that a node must
// not forget: its id, the origins with which it has stamped versions and how far its clock has
// advanced (see [Store.Begin]), and small named pieces of state (see [Store.SaveState]). DESIGN.md
// gives the reasons for what is described here.
//
//	store, err := disk.Open(disk.Config{Dir: "data", Logger: logger})
//	if err != nil {
//		return err
//	}
//	defer store.Close()
//	floor, err := store.Begin(origin) // start the clock above floor, then stamp with origin
//
// # Write path
//
//	Apply ──> journal: one sync for all waiting writers ──> index and dirty set: visible, acknowledged
//	                                                          │ flush: at once if idle, later under load
//	                                                          v
//	                                         the key's file, overwritten in place, not synced
//	                                                          │ checkpoint: every 128 MiB of journal,
//	                                                          v             and at Close
//	               all files synced, snapshot of the index written and synced, old segments removed
//
// This is the write path of an LSM tree with key files in place of sorted runs. Records whose files
// may not be synced stay in the journal, and the next process writes those files again. Until a
// record is flushed, Get takes it from memory, or from the journal if the dirty set is large.
// Values that were recently flushed or read are cached.
//
// # Terms
//
//   - index: the metadata of every key, in memory; see package index.
//   - dirty set: the records that are in the journal but not in their files yet, as in a memtable.
//   - flush: to write the dirty set to files.
//   - cache: values that were flushed or read from files, up to Config.CacheBytes.
//   - checkpoint: syncing all files, writing a snapshot, and removing the segments that are no
//     longer needed.
//   - snapshot: a file with the index and the seen set as of the end of a segment. There are two,
//     written in turn.
//   - tombstone: the record of a deleted key. It has no file; the journal and the snapshots have
//     it.
//   - seen set: the dots of all writes that this node has seen, whether or not it still has their
//     records.
//   - damaged: said of a record if its file is missing or has other content than was written, or if
//     the disk has returned errors for it for a minute.
//   - unread: said of a record for which the disk returns errors, damaged or not yet.
//   - journal-only: said of a record that stays in the journal because its file cannot be written,
//     although the disk works.
//   - failed: read-only until restart, because the disk failed.
//   - dropped: said of a tombstone that was removed after all nodes had it; see [Store.Drop].
//   - archive: all data of the node, moved out of the way so that it can start again without data,
//     and never deleted; see [Store.Archive].
//   - promise: as in Paxos, not to accept a record of a key below a version, unless a majority has
//     that record; see [Store.Promise] and [Store.Adopt].
//   - headroom: the space that values leave free, for deletes and the next checkpoint.
//   - ballast: a file that is removed when others fill the disk, so that small things can still be
//     written.
//   - relog: to append to the journal again what only older segments have, so that these can go.
//
// # Layout
//
//	format              one line, "snakes data format 2"; Open changes 1, and refuses anything else
//	lock                locked by the process that has the directory open; has its pid
//	node                the node id, 32 hexadecimal digits
//	keys/2c/foo         a record other than a tombstone: one header line, then the value as it is
//	keys/held/<64 hex>  only in archives: a journal-only record, named by the SHA-256 of its key
//	journal/<16 hex>    a segment of the journal; see package journal
//	journal/spare*      files of removed segments, for reuse; removed by Open and Close
//	index-a, index-b    the two snapshots
//	fences/<16 hex>     a segment of the journal of promises; exists from the first promise on
//	begin               after data was archived: the origins and clock floor to continue with
//	state/roster        named state
//	state/loss          what the journal has lost, and whether an operator has accepted that
//	aside/<time>-<why>/ an archive, laid out like this directory; has "settled" once it is merged
//	setting-aside       exists while data is being archived
//	reserve             the ballast
//	tmp/                files being written; emptied by Open
//
// Directories have mode 0700, files 0600. The names of key files are distinct even on file systems
// that ignore case.
//
// # Invariants
//
// Durability:
//
//   - What was acknowledged, or returned by Lookup, Get, Scan, Seen or LoadState, survives a kill
//     at any instruction and a power cut. This holds on Linux, on file systems whose sync is honest
//     (package test/power tests it on ext4, directly and behind a FUSE server). macOS should be as
//     good. On Windows the names in a directory cannot be synced.
//   - If the file of a key is half written, its record is in a segment that is kept. Only people
//     ever read such a file. On an idle store, files are up to date within a second.
//   - Segments are removed oldest first. A segment is removed only when everything in it is synced
//     elsewhere, tombstones in later segments, and covered by a synced snapshot. The previous
//     snapshot stays usable, together with the segments that it needs.
//   - Data is archived completely or not at all, despite crashes: Open finishes an interrupted
//     archive before it writes anything new. Nothing else changes the content of aside.
//
// Versions and the seen set:
//
//   - The version of a key never decreases (I1), as far as it is known. There are two exceptions.
//     If not even the header line of a damaged file can be read, any record replaces it. And a
//     dropped tombstone is forgotten; a power cut may restore that tombstone, but nothing older.
//   - A dot becomes durable with its record, or after it or a newer record of the same key.
//   - The seen set is exact and survives restarts. It includes dots whose records were overwritten,
//     were never stored because newer ones existed, or came with the seen set of another node (see
//     [Store.Unite]).
//   - For each dot that Seen returns, Lacking knows its record or a newer one of its key, unless
//     the newest was dropped.
//   - Digest always matches the live records that Scan yields.
//   - Neither dropping nor archiving lowers the floor of the clock.
//   - A promise holds for replication.FenceTime, despite crashes. Replay accepts records regardless
//     of promises: they were accepted before those were made.
//
// # Failures
//
// Damaged files (flipped bits, truncated or missing files): each record has one checksum for the
// header line and one for the value, and Get verifies both. If a file is wrong and the journal
// still has the record, the file is written again. Otherwise the key is damaged: Get returns an
// error, never "not found". This ends when the file can be read after all, or when the record or a
// newer one is applied. Nothing is removed or renamed. The digest leaves out damaged records, and
// Lacking reports its answer as incomplete for nodes that may lack them. A damaged tombstone can be
// dropped like any other. With a good snapshot, Open reads no key files, so damage is found later,
// by the scrub or by a Get that reads the file.
//
// Errors of the disk for a single file say nothing about the record, and their cause may be
// temporary: a wrong owner, an unreachable file server. Get returns replication.ErrUnread then, and
// the record stays in the digest for a minute. After that it is damaged, so that other nodes send
// it. In both states the store reads the file again every few seconds and with each Get, and the
// record is back as soon as one read succeeds.
//
// Damaged or incomplete snapshot: Open uses the other one and more of the journal. A new store
// begins with an empty snapshot, which relies on the first segment. Without any snapshot, Open
// reads the headers of all files, and takes the seen set from the journal.
//
// Damaged journal: Open logs what was lost. After the damage it still accepts records, but no dots
// without records, since those may rely on what was lost. So the seen set may be smaller than what
// this node reported to others, as if an old copy had been restored. Package replication compares
// the two, and the node then archives its data and starts again. Damage to the very last frame
// looks like a write that was never finished.
//
// A sector of the journal that the disk still does not return after ten seconds costs the frames
// that overlap it, and its segment is not written to any more. An unreadable sector in the header
// costs all frames of the segment.
//
// In both cases Open then reads the headers of all files, which have most of what is lost, and
// records the loss before anything new is written; see [Store.Loss]. Other nodes may never have
// received what is missing, so this node must not count for reads until it has caught up.
//
// Damaged or unreadable promises: the keys that they were for are unknown. So for FenceTime no key
// accepts a record that is older than the opening of the store.
//
// Full disk: values leave headroom, in bytes and in files. Below that they are refused with
// ErrDiskFull and change nothing. Everything else continues, and deleting keys frees space at once.
// If other programs use up the headroom, acknowledged values without space for their files stay in
// the journal. Deletes, seen dots and united sets continue while the journal has space, which is
// one segment or nearly two of 4 MiB. State, snapshots and overwrites in the journal may use the
// ballast. After that, Open, Close, reads and Begin still work; but on a file system that copies on
// write, such as btrfs, Begin needs the ballast. The store checks for space every second. The index
// is limited to 32 GiB, of which the last GiB is headroom, too; the space of removed keys counts
// only after the next Open. Data can only be archived if all records have space in files, and the
// next Open then needs space for a new journal.
//
// A file that cannot be written for a reason that concerns this file alone: its name is too long
// for the file system, its directory belongs to another user, or a directory has its name. The
// record becomes journal-only: reads get it from the journal, and nothing else waits for it. The
// store tries to write the file every minute and when it is opened.
//
// Any other error of a write or rename, and every error of a sync, makes the store fail: it is
// read-only from then on. A sync is never retried, since the second one may succeed without having
// written anything. Writes that failed this way have an unknown outcome: they are invisible now,
// and may be there after a restart. Being out of file handles is not an error of the disk.
//
// A disk that hangs: all calls that need it wait, possibly for ever. After some seconds
// [Store.Writable] reports it, until the disk answers.
//
// Without writes, [Store.Look] finds out that the disk has failed or hangs, or has space again.
//
// [Store.Stats] reports all of this in numbers, and Config.Synced how long writers waited for the
// disk.
//
// # Goroutines
//
// A [Store] has three goroutines: one flushes records and makes checkpoints, one is the scrub,
// which slowly reads all files again and again, and one retries failed reads. Open starts them;
// Close and Archive end them. A fourth sorts the keys after Open, and then ends.
//
// # Files
//
// From the top down, with few references upwards: oldnames, overview, archives, stats, archive,
// state, look, open, replay, checkpoint, tombstones, journalonly, drop, apply, headroom, format,
// promises, journalfs, loss, scrub, snapshot, ballast, read, readfailures, dirty, store, entries,
// path, volume, room, cache, coalescer, opening, fs, history, record. Below them are the packages
// journal and index, which share only the type journal.Position.
package disk
