// Package glob matches the patterns of KEYS, SCAN and CONFIG GET.
//
// This package is not a public API and may change in any release.
package glob
