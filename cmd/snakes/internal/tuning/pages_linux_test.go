package tuning

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/protocol7/snakes/test/support/cluster"
)

var garbage []byte

// A large heap grows in huge pages, unless memory is scarce.
func TestALargeHeapGrowsInLargePages(t *testing.T) {
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil {
		t.Skip("this kernel has none: ", err)
	}
	const variable = "SNAKES_TEST_HEAP"
	switch os.Getenv(variable) {
	case "": // other tests have left free space in this process's heap
		for _, memory := range []string{"much", "little"} {
			child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
			child.Env = append(os.Environ(), variable+"="+memory)
			if out, err := child.CombinedOutput(); err != nil {
				t.Errorf("%s memory: %v\n%s", memory, err, out)
			}
		}
	case "much":
		growsInLargePages(t)
	case "little":
		debug.SetMemoryLimit(largeHeapShare * minLargeHeap)
		live := bytes.Repeat([]byte{1}, minLargeHeap)
		runtime.GC()
		growHeapInHugePages()
		if asked, _ := largePagesNear(t, &live[0]); asked > 0 {
			t.Errorf("large pages were asked for %d bytes, want none", asked)
		}
	}
}

func growsInLargePages(t *testing.T) {
	live := bytes.Repeat([]byte{1}, minLargeHeap)
	garbage = bytes.Repeat([]byte{1}, minLargeHeap/2)
	garbage = nil
	runtime.GC() // its memory becomes part of the heap's growth
	tuneCollector()
	cluster.Await(t, time.Minute, "large pages for half as much as is in use", func() error {
		runtime.GC()
		asked, inUse := largePagesNear(t, &live[0])
		if asked < minLargeHeap/2 {
			return fmt.Errorf("got them for %d bytes", asked)
		}
		if inUse > minLargeHeap/2+asked/4 { // the garbage is among them
			t.Errorf("to ask for %d bytes took %d of them", asked, inUse)
		}
		return nil
	})
	runtime.KeepAlive(live)
}

// largePagesNear returns the bytes of the heap around b for which huge pages are requested, and how
// many of those bytes are resident; see proc_pid_smaps(5). The Go runtime also requests huge pages
// for other memory.
func largePagesNear(t *testing.T, b *byte) (asked, inUse int) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/smaps")
	cluster.Must(t, err)
	var from, to uintptr
	var resident int
	for line := range strings.Lines(string(text)) {
		if area, _, _ := strings.Cut(line, " "); !strings.HasSuffix(area, ":") {
			if _, err := fmt.Sscanf(area, "%x-%x", &from, &to); err != nil {
				t.Fatal(err)
			}
		}
		_, _ = fmt.Sscanf(line, "Rss: %d kB", &resident)
		if near := uintptr(unsafe.Pointer(b))>>36 == from>>36; near && strings.HasPrefix(line, "VmFlags:") && strings.Contains(line, " hg") {
			asked += int(to - from)
			inUse += resident << 10
		}
	}
	return asked, inUse
}
