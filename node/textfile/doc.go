// Package textfile splits a text file into plain lines, whichever editor, shell or operating system
// wrote it.
//
// This package is not a public API and may change in any release.
//
// It handles byte-order marks, UTF-16 (which PowerShell's > operator writes), different line
// endings, trailing whitespace and a missing final newline. None of these is significant to a node.
//
// The caller interprets the lines and checks the file's permissions. [ParseSize] and [ParseDuration]
// parse the values in such files and in flags.
//
//	for number, line := range textfile.Lines(text) {
package textfile
