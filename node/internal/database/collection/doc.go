// Package collection stores Redis hashes, sets, sorted sets, lists and streams, as JSON or in pages.
//
// A small collection is one record. Its content type names the Redis type, so everything that preserves
// content types, such as replication, backups and watches, preserves collections:
//
//	application/json; redis=hash    {"name":"ann","visits":"3"}
//	application/json; redis=set     ["red","green"]
//	application/json; redis=zset    {"bob":1.5,"ann":"inf"}
//	application/json; redis=list    ["first","second","first"]
//
// The commands on collections are in package command.
//
// # Strings
//
// Redis strings are arbitrary bytes, while JSON strings are Unicode text. A string is stored as
// "base64:" followed by its standard Base64 encoding if it is not valid UTF-8, if escaping would
// more than double its length, or if it starts with "base64:" itself.
//
// # Pages
//
// In a database, a stream or a large collection is a [Paged]: a counted B+tree whose root
// is in the key's record, and whose other nodes are pages. A sorted set has a second tree to find
// members by name, and a stream one for its consumer groups. format.go and groups.go describe the
// records. [Pages] provides caching and transactions, and reclaims a tree to which no root refers.
//
// Hashes, sets and the second tree of a sorted set all order names by the same hash function. A [Finder]
// uses that to intersect collections in one pass over their pages. [Paged.Copy] and [PagedOf] build
// full pages instead of inserting each member.
//
// # Invariants
//
//   - Decode returns exactly the members that were passed to Encode, for any bytes and any score
//     but NaN.
//   - The output of Encode is valid JSON.
//   - Decode accepts what people write by hand: whitespace, a byte order mark, any order,
//     duplicates, and numbers and booleans in place of strings. It rejects everything else with the
//     position and the cause.
//   - Every stored page of a tree is reachable from its root. A page exceeds the page size only if
//     it holds a single member.
//   - Pages from different points in time can cause a panic or a wrong result, but no endless loop.
//   - A stream without consumer groups has format 1.
//   - Both formats are stored on disk, so later releases must keep reading them.
package collection
