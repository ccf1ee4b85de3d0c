// Package fields encodes sequences of unsigned varints and of byte strings that are preceded by their length. The
// heads of databases, forwarded transactions and batches of published messages consist of them.
package fields
