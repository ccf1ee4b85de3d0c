// Package lockkey recognizes the keys that store locks, so that exports, imports, restores and other bulk
// operations can skip them. Locks have no namespace of their own, and can be next to any other key.
//
// This package is not a public API and may change in any release.
package lockkey
