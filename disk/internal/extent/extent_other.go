//go:build !linux

package extent

import "context"

// Locate returns the zero Extent, because this system does not reveal locations.
func Locate(string) Extent { return Extent{} }

// IsCold returns false, because this system does not reveal what it caches.
func IsCold(string) bool { return false }

func readFile(context.Context, string, []byte) {}

func readRuns([][]string) bool { return false }
