package clock

import (
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// Program is a build of snakes with an adjustable wall clock, which all its processes share.
type Program struct {
	// Binary is the path of the program.
	Binary string
}

// file returns the path of the file that contains how many seconds the clock is ahead.
func (p *Program) file() string { return p.Binary + clockSuffix }

const (
	// movedNow is the line of time.Now that reads the clock of the machine.
	movedNow    = "sec, nsec, mono := runtimeNow()"
	clockSuffix = ".clock"
	// moveable is a source file that maps the file with the offset of the clock into memory.
	moveable = `package main

import (
	"os"
	"syscall"
	"time"
	"unsafe"
)

func init() {
	program, err := os.Executable()
	if err != nil {
		panic(err)
	}
	file, err := os.Open(program + %q)
	if err != nil {
		panic(err)
	}
	ahead, err := syscall.Mmap(int(file.Fd()), 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	time.Ahead = (*int64)(unsafe.Pointer(&ahead[0]))
}
`
)

// Build builds the program with a changed time.Now. The first build recompiles the standard
// library, so only tests of the system tier call it.
func Build(t testing.TB) *Program {
	t.Helper()
	now := filepath.Join(env(t, "GOROOT"), "src", "time", "time.go")
	source, err := os.ReadFile(now)
	must(t, err)
	if strings.Count(string(source), movedNow) != 1 {
		t.Fatalf("%s no longer contains the line %q exactly once", now, movedNow)
	}
	moved := strings.Replace(string(source), movedNow, movedNow+"\n\tif Ahead != nil { sec += *Ahead }", 1)
	moved += "\nvar Ahead *int64\n"
	p := &Program{cluster.BuildWithOverlay(t, map[string]string{
		now:                   moved,
		"cmd/snakes/clock.go": fmt.Sprintf(moveable, clockSuffix),
	})}
	p.Move(t, 0)
	return p
}

// Another returns a copy of the program with an independent clock.
func (p *Program) Another(t testing.TB) *Program {
	t.Helper()
	other := &Program{filepath.Join(t.TempDir(), "snakes")}
	must(t, os.Link(p.Binary, other.Binary))
	other.Move(t, 0)
	return other
}

// Move sets how far the wall clock is ahead of the real time.
func (p *Program) Move(t testing.TB, d time.Duration) {
	t.Helper()
	file, err := os.OpenFile(p.file(), os.O_CREATE|os.O_WRONLY, 0o600)
	must(t, err)
	defer file.Close()
	_, err = file.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(int64(d/time.Second))), 0)
	must(t, err)
}

func env(t testing.TB, variable string) string {
	t.Helper()
	value, err := exec.Command("go", "env", variable).Output()
	must(t, err)
	return strings.TrimSpace(string(value))
}

var must = cluster.Must
