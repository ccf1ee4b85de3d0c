package budget

import (
	"errors"
	"fmt"
	"math"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/protocol7/snakes/disk"
)

// total adds up all fields, so that it also counts a share that Divide has left out of its own sum.
func total(b Budget) int64 {
	sum := BaseBytes + b.Cache/2 + 2*(b.Bodies+b.Queue) + 3*b.PubSub
	for field, value := range reflect.ValueOf(b).Fields() {
		if field.Name != "Memory" {
			sum += value.Int()
		}
	}
	return sum
}

func TestSharesFitInTheMemoryAndGrowWithIt(t *testing.T) {
	var smaller map[string]int64
	for memory := int64(64 << 20); memory < 1<<42; memory += memory / 37 {
		b := Divide(memory)
		if got := total(b); got > memory || memory < 4<<30 && got < memory/100*99 {
			t.Fatalf("the shares of %d bytes total %d", memory, got)
		}
		for name, size := range b.Shares() {
			if size <= 1 || size < smaller[name] {
				t.Fatalf("%s gets %d of %d bytes, and %d of less", name, size, memory, smaller[name])
			}
		}
		smaller = b.Shares()
	}
	if fields := reflect.TypeFor[Budget]().NumField() - 1; len(smaller) != fields {
		t.Errorf("%d of %d shares have a name", len(smaller), fields)
	}
}

func TestDefaultSettingsFitInTheSmallestRecommendedNode(t *testing.T) {
	const memory = 224_000_000 // Go's part of 256 MB
	if got := total(Divide(memory).WithSettings(0, 1<<20)); got > memory {
		t.Errorf("the shares total %d bytes", got)
	}
}

func TestTheSharesInTheManualAreCorrect(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"index", "cache", "dirty", "pubsub", "watches"} {
		row := "| `" + name + "` |"
		for _, memory := range []int64{224e6, 900e6, 7200e6} { // Go's parts of the limits in the table
			row += fmt.Sprintf(" %.0f |", float64(Divide(memory).Shares()[name])/1e6)
		}
		if !strings.Contains(string(manual), row) {
			t.Errorf("limits.md lacks the row %s", row)
		}
	}
}

func TestMoreMemoryDoesNotLengthenTheWriteQueue(t *testing.T) {
	for _, row := range []struct{ memory, maxValue, want int64 }{
		{256 << 20, 1 << 20, Divide(256 << 20).Queue},
		{64 << 30, 1 << 20, 16 << 20},
		{64 << 30, 64 << 20, 64 << 20},
	} {
		if got := Divide(row.memory).NewLimits(row.maxValue).Writes.Size(); got != row.want {
			t.Errorf("%+v: %d bytes of writes are admitted", row, got)
		}
	}
}

func TestMemoryIsTheLeastThatSomebodySays(t *testing.T) {
	has := func(bytes uint64, err error) func() (uint64, error) {
		return func() (uint64, error) { return bytes, err }
	}
	for _, test := range []struct {
		has   func() (uint64, error)
		limit int64
		want  int64
	}{
		{has(32<<30, nil), math.MaxInt64, 32 << 30},
		{has(32<<30, nil), 16 << 30, 16 << 30},
		{has(16<<30, nil), 32 << 30, 16 << 30},
		{has(math.MaxUint64, nil), math.MaxInt64, math.MaxInt64},
		{has(0, errors.New("no such file")), math.MaxInt64, disk.DefaultCacheBytes * cacheFraction},
		{has(0, errors.New("no such file")), 1 << 20, 1 << 20},
	} {
		if got := availableMemory(test.has, test.limit); got != test.want {
			bytes, err := test.has()
			t.Errorf("%d bytes (%v) and a limit of %d: got %d, want %d", bytes, err, test.limit, got, test.want)
		}
	}
}
