// Package resp parses commands and encodes replies in versions 2 and 3 of the Redis protocol (RESP2
// and RESP3), as specified at https://valkey.io/topics/protocol/.
//
// This package is not a public API and may change in any release.
//
// The package knows nothing about individual commands. A [Reader] returns the arguments of each
// command, and [Append] encodes a [Reply]. An [Encoder] can divide large replies into parts.
//
//	in := resp.NewReader(conn, resp.Limits{Value: 1 << 20, Command: 16 << 20})
//	for in.Fill() == nil {
//		for {
//			args, err := in.Next()
//			if args == nil && err == nil {
//				break // The next command is incomplete.
//			}
//			...
//			out = resp.Append(out, reply, 2)
//		}
//		conn.Write(out)
//	}
//
// # Command formats
//
// Client libraries send an array of bulk strings, such as "*2\r\n$3\r\nGET\r\n$1\r\na\r\n". Health
// checks and telnet users send inline commands: lines of arguments, quoted as in redis-cli.
//
// # Invariants
//
//   - An argument occupies at most four times the bytes received for it, plus 16 KiB, regardless of
//     its declared length. A command larger than 16 KiB reserves its memory first.
//   - Parsing time is proportional to the input, however the input is fragmented.
//   - After a [*Refusal], the Reader continues with the next command. After any other error the
//     command boundaries are lost, and the caller must close the connection.
//   - Text that an error or status reply quotes cannot inject a line break into the stream.
package resp
