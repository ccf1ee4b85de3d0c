//go:build system

package smoke

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestQuickStartOnEmulatedArm64(t *testing.T) {
	const emulator = "qemu-aarch64-static"
	cluster.NeedPrograms(t, emulator)
	binary := filepath.Join(t.TempDir(), "snakes")
	build := exec.Command("go", "build", "-o", binary, "../../cmd/snakes")
	build.Env = append(os.Environ(), "GOARCH=arm64", "CGO_ENABLED=0")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build for arm64: %v\n%s", err, output)
	}
	runQuickStart(t, emulator, binary)
}
