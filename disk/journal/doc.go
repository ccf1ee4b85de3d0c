// Package journal implements a write-ahead log with group commit. Append returns when its entries
// are durable, and concurrent callers share one write and one sync.
//
// This package is not a public API and may change in any release.
//
// Entries are opaque to the package. The caller persists the contents of old entries elsewhere and
// then removes their segments.
//
//	j, err := journal.Open(cfg, 1, func(at journal.Position, payload []byte, damage error) error {
//		return replay(payload) // in order, before anything is appended
//	})
//	if err != nil {
//		return err
//	}
//	defer j.Close()
//	at, err := j.Append(nil, payload) // durable now
//
// # Terms
//
//   - segment: one file of the journal. Segments are numbered without gaps and named with 16
//     hexadecimal digits. Each starts with a header that contains its number and a random number,
//     both of which are part of every checksum in the segment.
//   - frame: the data that one write appends to a segment, consisting of a head and one or more
//     entries. A frame is written only after the previous frame has been synced.
//   - spare: the file of a removed segment, kept for reuse. Its blocks are already allocated, so
//     reusing it takes no extra space or time.
//
// # Corruption
//
// A frame's checksums cover its position. Replay therefore never takes other bytes for a frame,
// whether they come from another offset, another segment, an earlier use of the file or the payload
// of an entry.
//
// An incomplete frame at the end of the last segment was being written during a crash or power cut.
// It was never acknowledged, and replay stops before it. An incomplete frame anywhere else was
// synced and later corrupted. A frame is known to have been synced in two cases:
//
//   - A complete frame follows it in the same segment, at any distance.
//   - The next segment contains a frame. The first frame of a segment records where the previous
//     segment ended.
//
// Replay reports such corruption and continues after it. The only corruption it cannot recognize is
// in the very last frame of the journal, which looks like an unfinished frame.
//
// If reading part of a segment returns an I/O error, Open retries for up to [Config.RetryTimeout].
// It then treats that part as blank and replays the rest. The journal neither writes to such a
// segment again nor reuses its file. It appends the segment's last frame again to the next segment,
// because the original may not be durable. If no part of a segment can be read, Open fails.
//
// A segment has its full length from the moment it gets its number. The part after its last frame
// is blank or contains bytes from an earlier use. Appending therefore allocates no disk space and
// does not change the file's length, and a segment that is shorter than its header states is
// corrupt. Only a frame that is longer than a whole segment extends the file.
//
// # Errors
//
// After an error that wraps [ErrNotWritten], the journal is unchanged and the caller can retry.
// After any other write or sync error, the state of the disk is unknown. The journal then rejects
// all further writes, because a second sync might succeed without having written anything.
//
// For the same reason, the last frame that Open finds may exist only in the page cache. Open
// rewrites that frame in place and syncs it before returning.
//
// A [Journal] starts no goroutines.
package journal
