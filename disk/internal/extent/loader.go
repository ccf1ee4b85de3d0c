package extent

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
)

// LoadRuns loads those files into the page cache that have a neighbour on the device, in disk order, and returns the
// other paths in their given order. concurrency returns how many disk requests may be in flight now. LoadRuns returns
// early if ctx is done, and blocks while the disk hangs.
func LoadRuns(ctx context.Context, paths []string, concurrency func() int) (scattered []string) {
	extents := locateAll(ctx, paths, concurrency)
	isLoaded := make([]bool, len(paths))
	forEach(ctx, findRuns(extents), concurrency, func(run []int) {
		files := make([]string, len(run))
		for i, index := range run {
			files[i] = paths[index]
		}
		ok := readRuns([][]string{files})
		for _, index := range run {
			isLoaded[index] = ok
		}
	})
	for i, path := range paths {
		if !isLoaded[i] {
			scattered = append(scattered, path)
		}
	}
	return scattered
}

// LoadEach loads files into the page cache in the given order, one at a time, until ctx is done.
func LoadEach(ctx context.Context, paths []string) {
	buffer := make([]byte, maxRunBytes)
	for _, path := range paths {
		if ctx.Err() != nil {
			return
		}
		readFile(ctx, path, buffer)
	}
}

// locateAll returns the extent of each file, or the zero Extent for a large file. Each directory is one task, because
// its files share directory blocks and inode blocks.
func locateAll(ctx context.Context, paths []string, concurrency func() int) []Extent {
	directories := make(map[string][]int)
	for i, path := range paths {
		dir := filepath.Dir(path)
		directories[dir] = append(directories[dir], i)
	}
	extents := make([]Extent, len(paths))
	forEach(ctx, slices.Sorted(maps.Keys(directories)), concurrency, func(dir string) {
		for _, i := range directories[dir] {
			if ctx.Err() != nil {
				return
			}
			if e := Locate(paths[i]); e.End-e.Start < MaxFileBytes {
				extents[i] = e
			}
		}
	})
	return extents
}

// findRuns returns the indexes of the extents that can share a request, for each such request in disk order.
func findRuns(extents []Extent) (runs [][]int) {
	order := make([]int, len(extents))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(extents[a].Start, extents[b].Start) })
	sorted := make([]Extent, len(extents))
	for i, index := range order {
		sorted[i] = extents[index]
	}
	for i := 0; i < len(sorted); {
		n := runLength(sorted[i:])
		if n > 1 {
			runs = append(runs, order[i:i+n])
		}
		i += n
	}
	return runs
}

// forEach starts do for each task until ctx is done, with at most concurrency() calls in progress. It waits for all.
func forEach[T any](ctx context.Context, tasks []T, concurrency func() int, do func(T)) {
	finished := make(chan struct{})
	running := 0
	for _, task := range tasks {
		for ; running >= concurrency(); running-- {
			<-finished
		}
		if ctx.Err() != nil {
			break
		}
		running++
		go func() {
			do(task)
			finished <- struct{}{}
		}()
	}
	for range running {
		<-finished
	}
}
