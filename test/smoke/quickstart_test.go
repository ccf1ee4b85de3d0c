//go:build e2e

package smoke

import (
	"flag"
	"path/filepath"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

var (
	binary   = flag.String("binary", "", "the snakes binary to test (default: a build of the source)")
	emulator = flag.String("emulator", "", "the program that runs the binary, if it is for another processor")
)

func TestQuickStart(t *testing.T) {
	if *binary == "" {
		*binary = cluster.Binary(t)
	}
	path, err := filepath.Abs(*binary)
	cluster.Must(t, err)
	if *emulator != "" {
		runQuickStart(t, *emulator, path)
	} else {
		runQuickStart(t, path)
	}
}
