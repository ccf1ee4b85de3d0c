// Package machine describes the machine that a benchmark ran on: CPU, memory, kernel, file system
// and Go version. It requires Linux.
//
// This package is not a public API and may change in any release.
//
// A description contains no names or addresses that could identify the machine. Listing the
// measured programs is left to the caller.
//
//	m, err := machine.This(directoryOfTheData)
//	...
//	fmt.Println(m)
package machine
