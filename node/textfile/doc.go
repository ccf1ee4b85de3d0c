// Package textfile splits a text file into plain lines, whichever editor, shell or operating system
// wrote it.
//
// This package is not a public API and may change in any release.
//
// It handles byte-order marks, UTF-16 with such a mark (which PowerShell's > operator writes),
// different line endings, trailing whitespace and a missing final newline. None of these is
// significant to a node. A file that mixes UTF-16 with another encoding is an error, because a
// parser such as encoding/pem would silently skip a part of it.
//
// The caller interprets the lines and checks the file's permissions. [ParseSize] and [ParseDuration]
// parse the values in such files and in flags.
//
//	text, err := textfile.Read(path)
//	...
//	for number, line := range textfile.Lines(text) {
package textfile
