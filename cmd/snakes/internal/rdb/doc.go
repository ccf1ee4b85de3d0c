// Package rdb reads the snapshot files of Redis and Valkey, such as dump.rdb.
//
// A file is a header, a sequence of records and a checksum. A record starts with one byte, which is
// either an opcode for metadata or the encoding of a key's value. Records have no length, so an
// unknown byte makes the rest of the file unreadable and results in [ErrUnsupported].
//
// The usual Go library for these files does not fit an import, because it stops at
// format 12, ignores the checksum, and loads each collection into memory as a whole.
//
// # Invariants
//
//   - Collections are read one member at a time. Memory usage depends on the longest string in the
//     file, and never on a length that the file merely declares.
//   - [Reader.Next] returns io.EOF only for a complete file. Its checksum has then been verified,
//     unless the server wrote none.
//   - The IDs and counters of a stream are consistent, so that commands can recreate it.
//   - Data that the Reader cannot return is counted in [Omitted], or appears as a [Key] of a
//     module's type.
package rdb
