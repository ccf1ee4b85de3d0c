package node

import (
	"errors"
	"math"
	"testing"

	"github.com/protocol7/snakes/disk"
)

func TestMemoryIsSharedByWhatThereIs(t *testing.T) {
	for _, test := range []struct {
		memory int64
		want   memoryBudget
	}{
		{64 << 30, memoryBudget{cacheBytes: 4 << 30, bodyBytes: maxBodyBytes, writeBytes: maxWriteBytes, watches: 262_144}},
		{1 << 30, memoryBudget{cacheBytes: 64 << 20, bodyBytes: 64 << 20, writeBytes: 32 << 20, watches: 4096}},
		{256 << 20, memoryBudget{cacheBytes: 16 << 20, bodyBytes: 16 << 20, writeBytes: 8 << 20, watches: 1024}},
		{0, memoryBudget{cacheBytes: 1}},
	} {
		if got := divideMemory(test.memory); got != test.want {
			t.Errorf("shares of %d bytes: got %+v, want %+v", test.memory, got, test.want)
		}
	}
}

func TestMoreMemoryDoesNotLengthenTheWriteQueue(t *testing.T) {
	for memory, want := range map[int64]int64{256 << 20: 8 << 20, 512 << 20: 16 << 20, 64 << 30: 16 << 20} {
		if got := divideMemory(memory).admittedBytes(1 << 20); got != want {
			t.Errorf("with %d bytes of memory, %d bytes of writes are admitted, want %d", memory, got, want)
		}
	}
	if got := divideMemory(64 << 30).admittedBytes(64 << 20); got != maxWriteBytes {
		t.Errorf("with the largest values, %d bytes of writes are admitted, want %d", got, maxWriteBytes)
	}
}

func TestTheAPIAdmitsNoMoreWritesThanTheBudget(t *testing.T) {
	n := run(t, Config{})
	if got := n.api.Limits().Writes.Size(); got > maxAdmittedBytes {
		t.Errorf("%d bytes of writes are admitted, want at most %d", got, maxAdmittedBytes)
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
