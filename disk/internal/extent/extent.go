package extent

import "slices"

const (
	// MaxFileBytes is the size above which a file is a large request of its own.
	MaxFileBytes = 64 << 10
	// maxRunBytes is the usual limit of one request to a network volume.
	maxRunBytes = 256 << 10
	// runsInFlight limits the concurrent requests of ReadAdjacent, because syncs of the journal wait in the same queue.
	runsInFlight = 4
)

// Extent is the range of a device that holds the start of a file. It is zero if that is unknown.
type Extent struct{ Start, End int64 }

// ReadAdjacent loads those files into the page cache that are neighbours both in paths and on the device, and returns
// their paths. It blocks while the disk hangs.
func ReadAdjacent(paths []string) (loaded []string) {
	extents := make([]Extent, len(paths))
	for i, path := range paths {
		extents[i] = Locate(path)
	}
	var runs [][]string
	for i := 0; i < len(paths); {
		n := runLength(extents[i:])
		if n > 1 {
			runs = append(runs, paths[i:i+n])
		}
		i += n
		if len(runs) == runsInFlight || len(runs) > 0 && i == len(paths) {
			if readRuns(runs) {
				loaded = append(loaded, slices.Concat(runs...)...)
			}
			runs = runs[:0]
		}
	}
	return loaded
}

// runLength returns how many of the first extents one request can read. That is at least one.
func runLength(extents []Extent) int {
	for n := 1; n < len(extents); n++ {
		if e := extents[n]; e.Start == 0 || e.Start != extents[n-1].End || e.End-extents[0].Start > maxRunBytes {
			return n
		}
	}
	return len(extents)
}
