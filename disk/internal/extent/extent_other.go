//go:build !linux

package extent

// Locate returns the zero Extent, because this system does not reveal locations.
func Locate(string) Extent { return Extent{} }

// IsCold returns false, because this system does not reveal what it caches.
func IsCold(string) bool { return false }

func readRuns([][]string) bool { return false }
