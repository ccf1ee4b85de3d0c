// Package sleep implements the pause between retries, and checks whether a wait is over.
//
// This package is not a public API and may change in any release.
package sleep
