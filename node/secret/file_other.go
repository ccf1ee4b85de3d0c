//go:build !unix

package secret

import (
	"io/fs"
	"os"
)

// lock does nothing, because this system has no advisory locks.
func lock(*os.File) error { return nil }

// accessProblem returns "", because file modes do not control access on this system.
func accessProblem(fs.FileInfo) string { return "" }
