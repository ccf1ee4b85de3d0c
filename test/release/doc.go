// Package release lists the releases of snakes and builds them, for tests that run two versions
// together or compare them.
//
// The list is in releases.txt. Building requires git and this module's history, and must run in a
// directory within the module.
package release
