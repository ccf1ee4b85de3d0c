// Package redisjson converts the JSON of an HTTP request to Redis commands, and their replies back to JSON. The format
// is that of Upstash's REST API:
//
//	["GET","host"]                    {"result":"db2"}
//	[["INCR","n"],["INCR","host"]]    [{"result":1},{"error":"ERR value is not an integer or out of range"}]
//
// Package api reads a [Request], and package redis runs it.
//
// # Invariants
//
//   - [Parse] validates the whole body, so a truncated or malformed request runs no command.
//   - Neither direction copies a whole request or response. A command is decoded only after its caller has seen
//     its size, and replies are encoded through a buffer of constant size.
//   - Numbers keep their digits. Bytes that are not UTF-8 are {"base64":"..."} in both directions.
package redisjson
