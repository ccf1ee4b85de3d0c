// Package histories has the additions to package history that only the fault and power tests need.
//
// This package is not a public API and may change in any release.
package histories
