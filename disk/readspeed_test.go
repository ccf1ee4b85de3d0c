package disk

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/disk/internal/volume"
)

// limitedDisk is a file system whose reads take fake time.
type limitedDisk struct {
	volume.FS
	// A read waits for its turn, which takes service, and then for latency.
	service, latency time.Duration
	fileBytes        int
	// hits is the number of cached reads after each other one.
	hits int

	mu     sync.Mutex
	reads  int
	freeAt time.Time
}

func (d *limitedDisk) ReadFile(string) ([]byte, error) {
	d.mu.Lock()
	d.reads++
	var wait time.Duration
	if d.reads%(d.hits+1) == 0 {
		d.freeAt = time.Now().Add(max(0, time.Until(d.freeAt)) + d.service)
		wait = time.Until(d.freeAt) + d.latency
	}
	d.mu.Unlock()
	time.Sleep(wait)
	return make([]byte, d.fileBytes), nil
}

// readFor keeps the given number of reads in flight for some time.
func (d *limitedDisk) readFor(m *readMeter, readers int, duration time.Duration) {
	began := time.Now()
	var group sync.WaitGroup
	for range readers {
		group.Go(func() {
			for time.Since(began) < duration {
				_, _ = m.measure(func() ([]byte, error) { return d.ReadFile("") })
			}
		})
	}
	group.Wait()
}

func TestDisksAreClassifiedByTheirReadRate(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		disk           *limitedDisk
		readers        int
		isSlow, isFast bool
	}{
		"50 IOPS":                {&limitedDisk{service: 20 * ms}, 32, true, false},
		"50 IOPS, mostly cached": {&limitedDisk{service: 20 * ms, hits: 9}, 32, true, false},
		"125 IOPS":               {&limitedDisk{service: 8 * ms}, 32, false, false},
		"500 IOPS, long queue":   {&limitedDisk{service: 2 * ms}, 1000, false, true},
		"high latency, idle":     {&limitedDisk{latency: 15 * ms}, 1, false, true},
		"large files":            {&limitedDisk{service: 20 * ms, fileBytes: 1 << 20}, 32, false, true},
		"faster than 1 ms":       {&limitedDisk{latency: ms / 2}, 8, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newProbedStore(t, c.disk)
				c.disk.readFor(&s.fileReads, c.readers, 2*meterWindow)
				s.ProbeReads()
				time.Sleep(2 * probeTime)
				if got := s.WarmUp(); got.IsSlow != c.isSlow || got.IsFast != c.isFast {
					t.Errorf("got %+v, want slow %t and fast %t", got, c.isSlow, c.isFast)
				}
				time.Sleep(verdictTime)
				if got := s.WarmUp(); got.IsSlow || got.IsFast {
					t.Errorf("got %+v, want the results to expire", got)
				}
			})
		})
	}
}

// newProbedStore returns a store that has only an index and serves probes.
func newProbedStore(t *testing.T, files volume.FS) *Store {
	s := mustOpen(t, Config{fs: newMemFS()})
	for _, r := range puts(probeFiles) {
		s.index.Set(index.Entry{Key: r.Key, Meta: r.Meta()})
	}
	original := s.volume.FS
	s.volume.FS = files
	t.Cleanup(func() { s.volume.FS = original })
	s.probeRequests = make(chan struct{})
	s.goroutines.Go(s.runProbes)
	synctest.Wait()
	return s
}

func TestShortStallsDoNotMakeADiskSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m readMeter
		d := &limitedDisk{latency: time.Second}
		for range 10 {
			d.readFor(&m, 8, time.Second)
			time.Sleep(meterWindow)
			if m.isSlow() {
				t.Fatal("the disk counts as slow")
			}
		}
	})
}

func TestSyncsMakeADiskSlowOnlyIfTheyOutlastARest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := newMemFS()
		s := mustOpen(t, Config{fs: files})
		read := func(d *limitedDisk, duration time.Duration, wantSlow bool) {
			t.Helper()
			d.readFor(&s.fileReads, 8, duration)
			if got := s.WarmUp().IsSlow; got != wantSlow {
				t.Errorf("got slow %t after %v, want %t", got, duration, wantSlow)
			}
		}
		slow := &limitedDisk{service: 20 * time.Millisecond}
		fast := &limitedDisk{service: 2 * time.Millisecond}
		readDuringSync := func(duration time.Duration, wantSlow bool) {
			t.Helper()
			files.on = func(step) error {
				read(slow, duration, wantSlow)
				return nil
			}
			must(t, s.syncFiles(false))
			files.on = nil
		}
		for range 3 {
			readDuringSync(restTime/2, false)
			read(fast, restTime, false)
		}
		readDuringSync(restTime+2*meterWindow, true)
		read(fast, restTime, false)
		read(slow, 3*meterWindow, true)
	})
}

func TestDiskWhoseReadsHangIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m readMeter
		d := &limitedDisk{latency: time.Hour}
		var readers sync.WaitGroup
		defer readers.Wait()
		readers.Go(func() { d.readFor(&m, minQueue, time.Second) })
		for _, want := range []bool{false, true} {
			time.Sleep(meterWindow * 2 / 3)
			if got := m.isSlow(); got != want {
				t.Errorf("got slow %t, want %t", got, want)
			}
		}
	})
}

func TestReadsOfFilesAreMetered(t *testing.T) {
	files := newMemFS()
	s := mustOpen(t, Config{fs: files})
	apply(t, s, put("foo", 1, "value"))
	must(t, s.flushRound())
	during := 0
	files.onRead = func(string) error {
		during = s.WarmUp().FileReads
		return nil
	}
	checkValue(t, s, "get", "foo", "value")
	files.onRead = nil
	if after := s.WarmUp().FileReads; during != 1 || after != 0 {
		t.Errorf("got %d waiting reads during a read and %d after it, want 1 and 0", during, after)
	}
}
