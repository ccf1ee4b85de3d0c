//go:build e2e || system

package programs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// embeddingBlocks returns the Go code of the guide: the service, the unit test and the logger.
func embeddingBlocks(t *testing.T) (blocks []string) {
	guide, err := os.ReadFile("../../node/docs/embedding.md")
	must(t, err)
	for _, part := range strings.Split(string(guide), "```go\n")[1:] {
		code, _, _ := strings.Cut(part, "```")
		blocks = append(blocks, code)
	}
	if len(blocks) != 3 {
		t.Fatalf("the guide has %d blocks of Go code, want 3", len(blocks))
	}
	return blocks
}

// goInNewModule runs the go command in a module outside the checkout that has one source file. It
// returns the module's directory.
func goInNewModule(t *testing.T, name, source string, args ...string) string {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, name), []byte(source), 0o600))
	for _, file := range []string{"go.mod", "go.sum"} {
		text, err := os.ReadFile(file)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, file), text, 0o600))
	}
	checkout, err := filepath.Abs("../..")
	must(t, err)
	edit := []string{"mod", "edit", "-module", "example.com/app", "-replace", "github.com/protocol7/snakes=" + checkout}
	for _, args := range [][]string{edit, args} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = dir
		if output, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %v: %v: %s", args, err, output)
		}
	}
	return dir
}

// instance is a process of the guide's service.
type instance struct {
	*exec.Cmd
	address string
	logFile string
}

func startInstance(t *testing.T, binary string, seeds ...string) *instance {
	dir := t.TempDir()
	i := &instance{address: cluster.FreeAddress(t), logFile: filepath.Join(dir, "log")}
	_, port, _ := strings.Cut(i.address, ":")
	log, err := os.Create(i.logFile)
	must(t, err)
	defer log.Close()
	i.Cmd = exec.CommandContext(t.Context(), binary, append([]string{"-port", port}, seeds...)...)
	i.Dir = dir
	i.Stderr = log
	must(t, i.Start())
	t.Cleanup(func() { _ = i.Wait() }) // the end of the test's context kills the process
	return i
}

func (i *instance) log() string {
	text, _ := os.ReadFile(i.logFile) // an error leads to a timeout
	return string(text)
}

// awaitLog returns the first of the instances that logs text.
func awaitLog(t *testing.T, text string, instances ...*instance) *instance {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		for _, i := range instances {
			if strings.Contains(i.log(), text) {
				return i
			}
		}
	}
	for _, i := range instances {
		t.Logf("%s:\n%s", i.address, i.log())
	}
	t.Fatalf("no instance has logged %q", text)
	return nil
}

func TestTheEmbeddingGuidesServiceElectsANewLeader(t *testing.T) {
	binary := filepath.Join(goInNewModule(t, "main.go", embeddingBlocks(t)[0], "build", "-o", "app"), "app")
	leader := startInstance(t, binary)
	awaitLog(t, "leading with token", leader)
	others := []*instance{startInstance(t, binary, leader.address), startInstance(t, binary, leader.address)}
	for _, number := range []int{2, 3} {
		awaitLog(t, fmt.Sprint("start number ", number), others...)
	}
	for _, i := range others {
		for _, member := range append(slices.Clone(others), leader) {
			awaitLog(t, member.address+" alive", i)
		}
		if strings.Contains(i.log(), "leading") {
			t.Fatalf("there are two leaders: %s", i.log())
		}
	}

	must(t, leader.Process.Kill())
	successor := awaitLog(t, "leading with token", others...)
	for _, i := range others {
		awaitLog(t, leader.address+" failed", i)
		if i != successor && strings.Contains(i.log(), "leading") {
			t.Fatalf("there are two leaders: %s", i.log())
		}
	}

	must(t, successor.Process.Signal(os.Interrupt))
	must(t, successor.Wait())
	awaitLog(t, successor.address+" stopped", others...)
}

func TestTheEmbeddingGuidesServiceExitsCleanlyWithoutAMajority(t *testing.T) {
	binary := filepath.Join(goInNewModule(t, "main.go", embeddingBlocks(t)[0], "build", "-o", "app"), "app")
	leader := startInstance(t, binary)
	awaitLog(t, "leading with token", leader)
	instances := []*instance{startInstance(t, binary, leader.address), startInstance(t, binary, leader.address), leader}
	for _, number := range []int{2, 3} {
		awaitLog(t, fmt.Sprint("start number ", number), instances...)
	}
	for _, i := range instances {
		awaitLog(t, i.address+" alive", leader)
	}
	for _, i := range instances {
		must(t, i.Process.Signal(os.Interrupt))
		if err := i.Wait(); err != nil {
			t.Errorf("%v: %s", err, i.log())
		}
	}
}

func TestTheEmbeddingGuidesUnitTestAndLoggerWork(t *testing.T) {
	const imports = `package app

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/protocol7/snakes/node"
	"github.com/redis/go-redis/v9"
)
`
	const loggerTest = `
func TestLogger(t *testing.T) {
	var text bytes.Buffer
	logger := newLogger(slog.New(slog.NewTextHandler(&text, nil)))
	server, err := node.Start(t.Context(), node.Config{Data: t.TempDir(), Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	if err := server.WaitReady(t.Context()); err != nil {
		t.Error(err)
	}
	server.Close()
	logger.Named("disk").With("a", 1).Warn("example", "b", 2)
	got := text.String()
	if !strings.Contains(got, "level=INFO") || !strings.Contains(got, "level=WARN msg=example a=1 b=2") ||
		strings.Contains(got, "level=DEBUG") {
		t.Error(got)
	}
}
`
	blocks := embeddingBlocks(t)
	goInNewModule(t, "app_test.go", imports+blocks[1]+blocks[2]+loggerTest, "test", "-count", "10")
}
