// Package journal is a write-ahead log with group commit: Append returns when its entries are
// durable, and concurrent callers share one write and one sync.
//
// The package does not interpret entries. Its user stores elsewhere what old entries say, and then
// removes their segments.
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
//   - segment: one file. Segments are numbered without gaps and named by 16 hexadecimal digits.
//     Each begins with a header that has its number and a random number. Both go into every
//     checksum of the segment.
//   - frame: what one write appends to a segment: a head and one or more entries. A frame is
//     written only after the frame before it has been synced.
//   - spare: a removed segment, kept to become a later one. Its blocks are allocated already, so
//     that reusing it takes no space and no time.
//
// # Damage
//
// The checksums of a frame cover its position. So replay never mistakes other bytes for a frame:
// bytes from another position, from another segment, from an earlier use of the file, or from the
// payload of an entry.
//
// An incomplete frame at the end of the last segment was being written when the process or the
// power ended. It was not acknowledged, and replay ends before it. An incomplete frame anywhere
// else had been synced and was damaged later. A frame is known to have been synced if
//
//   - a complete frame follows it in its segment, at any distance, or
//   - the next segment has a frame: the first frame of a segment says where the previous segment
//     ended.
//
// Replay reports such damage and continues after it. The only damage that replay cannot recognize
// is that of the very last frame of the journal: it looks like a frame that was never finished.
//
// If the disk returns an error for a part of a segment, Open reads it again for up to
// [Config.RetryTimeout]. Then Open treats that part as blank and replays the rest. The journal
// neither writes to such a segment again nor reuses its file. It appends the last frame of the
// segment once more to the next segment, because the frame may not be durable where it is. If the
// disk returns nothing of a segment, Open fails.
//
// A segment has its full length from the moment it gets its number; the part after its last frame
// is blank or has bytes of an earlier use. So appending takes no space on the disk and changes no
// length, and a segment that is shorter than its header says is damaged. Only a frame longer than a
// segment makes its segment longer.
//
// # Errors
//
// After an error that wraps [ErrNotWritten] the journal is as it was before, and the caller can try
// again. After any other error of a write or a sync, it is unknown what has reached the disk. The
// journal then refuses all further writes, because a second sync might succeed without having
// written anything.
//
// For the same reason, the last frame that Open finds may not be on the disk. Open writes that
// frame again, in place, and syncs it before it returns.
//
// A [Journal] starts no goroutine.
package journal
