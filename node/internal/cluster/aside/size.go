package aside

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	// sampleFiles is the number of record files from which the size of the others is extrapolated. Examining
	// millions would occupy a slow disk for a long time after each start.
	sampleFiles = 5000
	blockBytes  = 4 << 10
)

// isGone reports whether an operator has deleted the archive.
func (a *archive) isGone() bool {
	_, err := os.Stat(a.dir)
	return errors.Is(err, fs.ErrNotExist)
}

// measure returns the approximate disk space of the archives.
func measure(ctx context.Context, archives []*archive) (total uint64) {
	for _, a := range archives {
		if !a.isMeasured {
			a.bytes, _ = estimateSize(ctx, a.dir)
			a.isMeasured = true
		}
		total += a.bytes
	}
	return total
}

// estimateSize returns the space of the readable files below dir, and how many it has examined.
func estimateSize(ctx context.Context, dir string) (bytes, files uint64) {
	entries, _ := os.ReadDir(dir) // returns the readable ones
	var sampled uint64
	for i, e := range entries {
		if ctx.Err() != nil {
			break
		}
		if files >= sampleFiles && filepath.Base(dir) == "keys" { // a hash spreads the keys over its directories
			return bytes + bytes/sampled*uint64(len(entries)-i), files
		}
		var size, count uint64
		if e.IsDir() {
			size, count = estimateSize(ctx, filepath.Join(dir, e.Name()))
		} else if info, err := e.Info(); err == nil {
			size = uint64(info.Size()+blockBytes-1) / blockBytes * blockBytes
			count = 1
		}
		bytes += size
		files += count
		sampled += min(1, count) // trimming empties the first directories
	}
	return bytes, files
}
