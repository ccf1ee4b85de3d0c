package disk

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

func benchmarkStore(b *testing.B) *Store {
	s, err := Open(Config{Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { s.Close() })
	b.ReportAllocs()
	return s
}

func benchmarkRecord(n int) replication.Record {
	return replication.Record{Key: fmt.Sprint("key", n%1000), Version: at(n + 1), Value: bytes.Repeat([]byte("v"), 256)}
}

func BenchmarkApplyAlone(b *testing.B) {
	s := benchmarkStore(b)
	for n := 0; b.Loop(); n++ {
		if err := s.Apply([]replication.Record{benchmarkRecord(n)})[0].Err; err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkApply64Writers(b *testing.B) {
	s := benchmarkStore(b)
	var n atomic.Int64
	b.SetParallelism(32) // times two processors, on the machine for which this was written
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if err := s.Apply([]replication.Record{benchmarkRecord(int(n.Add(1)))})[0].Err; err != nil {
				b.Error(err)
			}
		}
	})
}

// BenchmarkApplyAmong applies batches by 64 writers to a store with many keys: to random ones of
// them, or to new ones. The store has no goroutines, so that only Apply is measured, not flushing.
func BenchmarkApplyAmong(b *testing.B) {
	for _, keys := range []int{100_000, 1_000_000} {
		for _, size := range []int{1, 10} {
			for _, fresh := range []bool{false, true} {
				b.Run(fmt.Sprintf("%d/batchOf%d/fresh=%v", keys, size, fresh), func(b *testing.B) {
					benchmarkApplyAmong(b, keys, size, fresh)
				})
			}
		}
	}
}

func benchmarkApplyAmong(b *testing.B, keys, size int, fresh bool) {
	s, err := Open(Config{Dir: b.TempDir(), noGoroutines: true, CheckpointBytes: 1 << 40, segmentBytes: maxSegmentBytes})
	if err != nil {
		b.Fatal(err)
	}
	fill(s.index, keys)
	for origin := range uint64(3) { // so that the next record is the next write of each
		if err := s.history.seen.ParseCounters(1+origin, fmt.Sprintf("1-%d", 1+keys/3)); err != nil {
			b.Fatal(err)
		}
	}
	b.Cleanup(func() { closeAsKilled(b, s) })
	value := bytes.Repeat([]byte("v"), 256)
	var next atomic.Int64
	b.SetParallelism(32)
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		batch := make([]replication.Record, size)
		for pb.Next() {
			for i := range batch {
				n := int(next.Add(1))
				name := pseudoRandom(n, keys)
				if fresh {
					name = keys + n
				}
				v := at(keys + n)
				v.Dot = version.Dot{Origin: uint64(1 + n%3), Counter: uint64(1 + (keys+n)/3)}
				batch[i] = replication.Record{Key: fmt.Sprintf("key%06d", name), Version: v, Value: value}
			}
			if err := s.Apply(batch)[0].Err; err != nil {
				b.Error(err)
			}
		}
	})
}

// closeAsKilled closes all files of s without writing anything.
func closeAsKilled(b testing.TB, s *Store) {
	if err := errors.Join(s.journal.Close(), s.keysDirectory.Close(), s.lock.Close()); err != nil {
		b.Error(err)
	}
}

// pseudoRandom returns a number below limit that looks random.
func pseudoRandom(n, limit int) int { return int(uint64(n) * 0x9e3779b97f4a7c15 >> 20 % uint64(limit)) }

func BenchmarkLookup(b *testing.B) {
	for _, keys := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(keys), func(b *testing.B) {
			s := benchmarkStore(b)
			fill(s.index, keys)
			names := make([]string, 1<<16)
			for i := range names {
				names[i] = fmt.Sprintf("key%06d", pseudoRandom(i, keys))
			}
			for n := 0; b.Loop(); n++ {
				if _, err := s.Lookup(names[n%len(names)]); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkGet(b *testing.B) {
	s := benchmarkStore(b)
	s.Apply([]replication.Record{benchmarkRecord(1)})
	for b.Loop() {
		if _, err := s.Get("key1"); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkUnite(b *testing.B) {
	s := benchmarkStore(b)
	for n := 0; b.Loop(); n++ {
		if err := s.Unite(seen.Of(at(n + 1).Dot)); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkOpen opens a directory with a snapshot of many keys, and one with records in the
// journal.
func BenchmarkOpen(b *testing.B) {
	for _, keys := range []int{10_000, 1_000_000} {
		b.Run(fmt.Sprintf("Saved%d", keys), func(b *testing.B) {
			cfg := Config{Dir: b.TempDir(), noGoroutines: true}
			s, err := Open(cfg)
			if err != nil {
				b.Fatal(err)
			}
			fill(s.index, keys)
			s.uncheckpointed.Store(true)
			if err := s.Close(); err != nil {
				b.Fatal(err)
			}
			for b.Loop() {
				s, err := Open(cfg)
				if err != nil || s.Len() != keys {
					b.Fatal(err, s.Len())
				}
				b.StopTimer()
				s.goroutines.Wait() // until its keys are sorted
				var stats runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&stats)
				b.ReportMetric(float64(stats.HeapAlloc)/float64(keys)-9, "heap-B/key") // beyond the 9 bytes of a key
				if err := s.Close(); err != nil {
					b.Fatal(err)
				}
				b.StartTimer()
			}
		})
	}
	for _, keys := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprintf("Journal%d", keys), func(b *testing.B) { benchmarkReplay(b, keys) })
	}
}

// benchmarkReplay opens a store that was killed after it had fetched many keys, in order, before
// any file was written.
func benchmarkReplay(b *testing.B, keys int) {
	cfg := Config{Dir: b.TempDir(), noGoroutines: true, CheckpointBytes: 1 << 40, segmentBytes: maxSegmentBytes, maxDirtyRecords: math.MaxInt}
	s, err := Open(cfg)
	if err != nil {
		b.Fatal(err)
	}
	counters := rand.New(rand.NewPCG(1, 2)).Perm(keys)
	for batch := range slices.Chunk(counters, maxBatch) {
		records := make([]replication.Record, len(batch))
		for i, counter := range batch {
			records[i] = benchmarkRecord(counter + 1)
			records[i].Key = fmt.Sprintf("key%09d", s.Len()+i)
		}
		for _, out := range s.Apply(records) {
			if out.Err != nil {
				b.Fatal(out.Err)
			}
		}
	}
	for b.Loop() {
		b.StopTimer()
		s.goroutines.Wait()
		closeAsKilled(b, s)
		b.StartTimer()
		if s, err = Open(cfg); err != nil || s.Len() != keys {
			b.Fatal(err, s.Len())
		}
	}
	closeAsKilled(b, s)
}

// BenchmarkApplyPipelined applies batches as a replica receives them from pipelining clients. The
// time is per record.
func BenchmarkApplyPipelined(b *testing.B) {
	s := benchmarkStore(b)
	batch := make([]replication.Record, 200)
	keys := make([]string, 2000)
	for i := range keys {
		keys[i] = fmt.Sprint("9/k:", i)
	}
	value := bytes.Repeat([]byte("v"), 256)
	for n := 0; b.Loop(); n++ {
		key := keys[pseudoRandom(n, len(keys))]
		batch[n%len(batch)] = replication.Record{Key: key, Version: at(n + 1), ContentType: "text/plain", Value: value}
		if (n+1)%len(batch) > 0 {
			continue
		}
		if err := s.Apply(batch)[0].Err; err != nil {
			b.Fatal(err)
		}
	}
}
