// Package release builds snakes from earlier commits, for tests that run two versions together or
// compare them.
//
// It requires git and this module's history, and must run in a directory within the module.
package release
