// Package fields encodes sequences of unsigned varints and of byte strings that are preceded by their length. The
// heads of databases and forwarded transactions consist of them.
package fields
