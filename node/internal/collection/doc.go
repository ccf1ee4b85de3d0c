// Package collection encodes Redis hashes, sets, sorted sets and lists as JSON.
//
// A collection is one record. Its content type names the Redis type, so everything that preserves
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
// # Invariants
//
//   - Decode returns exactly the members that were passed to Encode, for any bytes and any score
//     but NaN.
//   - The output of Encode is valid JSON.
//   - Decode accepts what people write by hand: whitespace, a byte order mark, any order,
//     duplicates, and numbers and booleans in place of strings. It rejects everything else with the
//     position and the cause.
//   - The encoding is stored on disk, so later releases must keep reading it.
package collection
