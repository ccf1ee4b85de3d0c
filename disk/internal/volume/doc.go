// Package volume writes files durably below one directory, and tracks whether the disk is writable,
// full or failed. It knows nothing of records, journals or formats, which belong to package disk.
//
// [FS] has all file operations of a store, so that tests can make each of them fail. [OSFS]
// implements it with the operating system. [Volume] builds durable operations on an FS:
//
//	files, err := volume.NewOSFS(dir)
//	v := volume.New(files, volume.DefaultBallastBytes, logger, onFull)
//	err = v.CreateDir(volume.TmpDir)
//	err = v.ReplaceFile(".", "node", "node", content)
//
// # Terms
//
//   - A staged file is written and synced in [TmpDir], and then renamed to its final name.
//   - The ballast is a file that is removed when other programs fill the disk, so that small writes
//     still succeed.
//
// # Invariants
//
//   - The content of a staged file is durable before its final name leads to it.
//   - A volume that has failed stays so. After a failed sync, the kernel may drop what was not
//     written and report success the next time. So nothing written since the last successful sync
//     is reliable, and another sync proves nothing.
//   - A lack of file handles, memory or permissions changes no state; see [IsTemporary].
//
// If the disk hangs, all calls that need it block, possibly forever.
package volume
