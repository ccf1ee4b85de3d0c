// Package keyspace maps Redis databases and key names to the keys of the store, and lists them.
//
// A name is the arbitrary byte string that a Redis client uses as a key. A key is its escaped form,
// which the store and HTTP use. Database N keeps its keys under the prefix "N/".
//
// # Long names
//
// A key has at most 255 characters. A name that needs more is shortened to as much of its beginning
// as fits, followed by "~sha256:" and the hexadecimal SHA-256 of the database prefix and the name. The
// shortened name is a valid name for the same key, so listings and exports can return it.
// A database also stores the whole name, and lists that instead; see [LongNames].
//
// Stored data depends on this mapping. It must never change.
package keyspace
