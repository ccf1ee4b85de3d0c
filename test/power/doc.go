// Package power simulates power cuts on a node's disk and checks which data survives.
//
// This package is not a public API and may change in any release.
//
// It runs a real node with its data on ext4 in a loop device, in some rounds behind a FUSE server.
// Clients concurrently write, overwrite, delete and read keys. At some point the file system is
// shut down so that all unsynced data is lost (FS_IOC_SHUTDOWN without flushing its journal). The
// test then kills the node, remounts the file system and restarts the node. It compares the node's
// data with the requests and responses from before the cut.
//
// The tests of package disk simulate a crash at every single step. This package checks that the
// assumptions of package disk hold on a real kernel.
//
//	go test -tags system ./test/power                                        100 rounds
//	go test -tags system ./test/power -run PowerCut -rounds 1000 -seed 7 -v
//
// The tests require Linux 5.19, root, loop devices, e2fsprogs and bindfs. If one of these is
// missing they are skipped, or fail if CI=true. They leave nothing behind, however they exit:
// mounts are in the test process's own namespace, and loop devices detach automatically.
//
// # Properties checked
//
//   - Every write or delete that was acknowledged before the cut survives, as does every value that
//     was read, unless a client's later write of the same key replaced it.
//   - Every value, before and after the cut, is complete and was written by a client.
//   - While the node is running, no client reads a value that had already been overwritten or
//     deleted.
//   - Data that is present after a restart survives every later cut, even if the next cut comes
//     before any write or during startup.
//   - No request that is sent while the power is off is acknowledged.
//   - Every promise for a conditional write still holds after the cut. This is checked on the store
//     alone.
//   - A session keeps its value and its last acknowledged TTL renewal, although the journal entry of
//     a renewal has no value. A planted bug, which lets a checkpoint remove that value, must be
//     detected.
//   - The node becomes ready, keeps its id, logs no error, and has a digest that matches the data
//     it serves.
//
// # Rounds
//
// A seed determines the number of clients, the checkpoint frequency and the moment of the cut. The
// cut comes after a given time, just before the node's nth sync of a given kind, or just after that
// sync. Two rounds with the same seed behave the same, except for timing. Rounds also vary in other
// ways:
//
//   - Some cut the power while the node is shutting down.
//   - Some kill or stop the node and restart it before the cut, so that it finds data that was
//     written but not synced.
//   - Some cut the power several times during startup.
//   - Some start with an empty directory.
//
// The test intercepts the node's syncs with a system call filter (seccomp_unotify(2)), which blocks
// each sync until this package has seen it. The node's binary contains no test hooks.
//
// # Detecting missing syncs
//
// The same filter can skip a sync and report success, as if the sync had been removed from the
// code. TestEachMissingSyncIsNoticed requires that this leads to data loss: a write is missing
// after the restart, or the node rejects or reports corrupt files. A slow start, a failed request
// or a failure of the test rig does not count. The control is
// TestAPowerCutLosesNothingAcknowledged, which runs the same rounds with all syncs. With
// noauto_da_alloc, the test detects these missing syncs:
//
//	journal entries
//	contents and names of segments
//	files at a checkpoint
//	state files, format, node id (each round with an empty directory)
//	all fdatasync, all fsync
//
// These missing syncs are not detected, because ext4 or a later sync compensates for them:
//
//	index snapshots                    the next checkpoint syncs the whole file system, and until then
//	                                   the previous snapshot and its segments are valid
//	top-level names, names in state    on ext4, a sync that changes names makes all older names durable
//	syncs that Open repeats            the same reason
//
// TestEachSyncIsNeeded in package disk detects these, on an in-memory file system that compensates
// for nothing. TestTheNameOfANewDataDirectoryIsSynced in this package covers the name of a new data
// directory.
//
// # Limitations
//
// Blocks that were submitted to the disk survive the cut whether or not they were synced, so the
// test does not simulate a disk that lies about its write cache.
//
// A sync that is in progress during the cut may report success without having written anything
// (observed on Linux 6.18, only for growing files). In a real power cut the node would not be
// running to report that success, so the test ignores all responses from after the start of the
// cut.
package power
