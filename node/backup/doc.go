// Package backup reads and writes backup files.
//
// It implements only the file format. Package replication decides which records a backup contains
// and how they are merged into a cluster. Package node and the snakes command transfer the file.
//
// # Format
//
// A file consists of one line of text followed by frames. Numbers are big-endian, and sizes in
// parentheses are in bytes:
//
//	file      "snakes-backup 2\n" (3 with databases, 4 with a database 0, 1 with only
//	          alphanumeric keys without a TTL), then frames
//	frame     kind (1), body length (4), body, checksum (4)
//	kinds     h: Header, JSON
//	          s: the seen set of the backup
//	          a: a list of AtomicDatabase, JSON; only in formats 3 and 4
//	          r: a record: key length (1), key, version (28), flags (1), expiry (8) if its flag
//	             is set, content type length (2), content type, and the value in the remainder
//	          u: the key of a record that no node could read
//	          c: the collected set: writes that may have been deletes whose tombstones are gone
//	          t: Trailer, JSON
//
// The frames are, in order: one h, one s, one a from format 3, any number of r in ascending key order,
// one c and one t. Nothing may follow them. Frames of kind u can be anywhere among the records. They
// make the backup incomplete, see [ErrIncomplete].
//
// Each checksum is the CRC32C of the previous checksum, the kind, the length and the body, so
// frames cannot be reordered or omitted. The first frame uses the checksum of the first line as its
// previous checksum. The trailer contains the number of records and the SHA-256 of everything
// before its frame. The package's constants limit the lengths of keys, content types and values.
//
// # Partial backups
//
// A backup of a [Scope] has the same format, with empty seen and collected sets. Every release
// therefore restores it without drawing conclusions about the keys that it lacks.
//
// # Databases
//
// The records of database N are its values, and internal records below "-/page/N/",
// "-/garbage/N/" and "-/held/N/". The value of a large collection only refers to its pages.
//
// Without a database 0, Redis clients of release 1.13.0 and earlier used the keys without a number.
// [Reader.IsZeroShared] reports whether a backup may have such keys.
//
// # Invariants
//
//   - A record returned by [Reader.Next] is exactly as it was written, and so is everything before
//     it. It can be used before the rest of the file has been read.
//   - [io.EOF] is returned only after a complete trailer that matches the data read and is followed
//     by nothing. A file that was truncated, or in which a byte was changed or added, fails with
//     [ErrDamaged].
//   - The memory used for reading is proportional to the bytes actually present and to the largest
//     record, whatever lengths the file claims.
//
// The checksums detect corruption, not tampering. Anyone who can write the file can also produce a
// valid one.
//
// # Errors
//
// If the destination of a [Writer] returns an error, the backup stops. It then has no trailer, and
// a Reader rejects it. A file in a newer format is rejected with [ErrFormat] instead of
// [ErrDamaged].
//
// # Example
//
//	w, err := backup.NewWriter(file, backup.Header{Cluster: "snakes", Time: time.Now()}, seen)
//	err = w.Write(record) // in ascending key order
//	trailer, err := w.Close(collected)
//
//	header, trailer, err := backup.Verify(file)
package backup
