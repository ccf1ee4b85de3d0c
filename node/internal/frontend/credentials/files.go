package credentials

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
)

// watchedFiles is a group of files, such as a certificate and its key, that the node reloads when
// their content changes.
//
// It compares content because modification times are unreliable: Kubernetes updates a mounted
// secret by retargeting a symbolic link, and changing a file's mode does not change its time.
type watchedFiles struct {
	// hash returns a hash of the files' content and of any errors from reading them.
	hash func() [sha256.Size]byte
	// load applies the files to the node and logs the result. It returns an error if a node could
	// not start with them.
	load func(*Reloader, hclog.Logger) error
	// failure is the error of the last load, with directories removed from paths, or nil.
	failure atomic.Pointer[string]
	paths   []string

	loaded [sha256.Size]byte // the hash when the files were loaded
	last   [sha256.Size]byte // the hash at the last check
}

// watchFiles starts tracking the files at paths. The caller does the initial load afterwards.
func watchFiles(
	read func(path string) ([]byte, error), load func(*Reloader, hclog.Logger) error, paths ...string,
) *watchedFiles {
	f := &watchedFiles{load: load, paths: paths, hash: func() (sum [sha256.Size]byte) {
		hash := sha256.New()
		for _, path := range paths {
			text, err := read(path)
			fmt.Fprintf(hash, "%d %v\n", len(text), err)
			hash.Write(text)
		}
		hash.Sum(sum[:0])
		return sum
	}}
	f.loaded = f.hash()
	return f
}

// hasChanged reports whether the files need to be reloaded. It requires two consecutive checks to
// find the same new content, so that a partly written file is not loaded.
func (f *watchedFiles) hasChanged() bool {
	now := f.hash()
	isStable := now == f.last
	f.last = now
	return isStable && now != f.loaded
}

// reload loads the files and records the result.
func (f *watchedFiles) reload(r *Reloader, logger hclog.Logger) {
	f.loaded = f.hash()
	err := f.load(r, logger)
	if err == nil {
		f.failure.Store(nil)
		return
	}
	text := err.Error()
	for _, path := range f.paths { // clients can read the status, so hide the directories
		text = strings.ReplaceAll(text, path, filepath.Base(path))
	}
	f.failure.Store(&text)
}
