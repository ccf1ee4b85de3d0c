// Package release lists the releases of snakes and builds them, for tests that run two versions
// together or compare them.
//
// This package is not a public API and may change in any release.
//
// The list is in releases.txt. Building requires git and this module's history, and must run in a
// directory within the module.
package release
