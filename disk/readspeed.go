package disk

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A disk is slow below slowRate reads per second, and fast from fastRate. The gap keeps equal disks from being
	// classified differently.
	slowRate = 100
	fastRate = 2 * slowRate
	// minQueue is the number of concurrent reads from which a disk counts as busy.
	minQueue = 4
	// minDiskTime separates the reads that wait for the disk from those of cached files.
	minDiskTime = time.Millisecond
	// requestBytes is the usual limit of one request to a network volume. A larger file counts as several reads.
	requestBytes = 256 << 10
	// meterWindow is the period over which reads are measured, and verdictTime is how long a result is valid.
	meterWindow = 4 * time.Second
	verdictTime = 10 * time.Second
	// A probe reads up to probeFiles files, for up to probeTime.
	probeFiles = 1024
	probeTime  = time.Second
)

// readMeter measures how many reads a disk completes per second while it is busy. Unlike their latency, that rate
// does not depend on the length of the queue. It is safe for concurrent use.
type readMeter struct {
	pending   atomic.Int32
	isSyncing atomic.Bool // set while the store syncs its files

	mu sync.Mutex // guards the fields below
	// completed, busy and hasSynced describe the time since windowStart.
	completed   int
	busy        time.Duration
	hasSynced   bool
	windowStart time.Time
	completedAt time.Time // the end of the last read that has waited for the disk
	activeAt    time.Time // when any read last ended, or the disk became busy
	slowAt      time.Time // the end of the last window in which the disk was slow
	// belowFor is the length of the latest consecutive windows that were busy and below slowRate.
	belowFor time.Duration
}

// measure calls read and returns its results.
func (m *readMeter) measure(read func() ([]byte, error)) ([]byte, error) {
	began := time.Now()
	m.mu.Lock()
	if m.pending.Add(1) == minQueue {
		m.activeAt = began
	}
	m.mu.Unlock()
	content, err := read()
	m.noteEnd(time.Since(began), len(content))
	return content, err
}

func (m *readMeter) noteEnd(took time.Duration, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	queue := m.pending.Add(-1) + 1
	now := time.Now()
	m.activeAt = now
	if took < minDiskTime {
		return
	}
	if window := now.Sub(m.windowStart); window >= meterWindow {
		m.endWindow(now, window)
	}
	m.hasSynced = m.hasSynced || m.isSyncing.Load()
	if queue >= minQueue {
		m.completed += 1 + bytes/requestBytes
		m.busy += min(took, now.Sub(m.completedAt))
	}
	m.completedAt = now
}

// noteYield discards the current window, because its rate shows the priority of the warm-up and not the disk.
func (m *readMeter) noteYield() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.busy = 0
	m.endWindow(time.Now(), meterWindow)
}

// endWindow evaluates the current window, which has the given length, and starts the next one. The caller holds m.mu.
//
// After a rest, the flusher takes most requests of a healthy disk for several seconds. Other nodes have the same
// writes, but rest at other times, and would seem much faster. A window with syncs therefore counts only once the rate
// has been low for longer than a rest.
func (m *readMeter) endWindow(now time.Time, length time.Duration) {
	if m.busy >= length/2 && m.isBelow(slowRate) {
		m.belowFor += length
		if !m.hasSynced || m.belowFor >= restTime {
			m.slowAt = now
		}
	} else {
		m.belowFor = 0
	}
	m.windowStart = now
	m.completed = 0
	m.busy = 0
	m.hasSynced = false
}

// isBelow compares the current window with a rate. The caller holds m.mu, or has the only reference to m.
func (m *readMeter) isBelow(rate float64) bool { return float64(m.completed) < rate*m.busy.Seconds() }

// isSlow reports whether the disk has recently been busy for half of a window without reaching slowRate, or
// has completed no read for a whole one.
func (m *readMeter) isSlow() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	hangs := m.pending.Load() >= minQueue && time.Since(m.activeAt) >= meterWindow
	return hangs || time.Since(m.slowAt) < verdictTime
}

// ProbeReads measures the disk in the background, unless that has happened recently. The result is WarmUp.IsFast.
func (s *Store) ProbeReads() {
	select {
	case s.probeRequests <- struct{}{}:
	default:
	}
}

// runProbes serves ProbeReads until the store is closed.
func (s *Store) runProbes() {
	for {
		select {
		case <-s.probeRequests:
			s.isFast.Store(s.probe())
		case <-s.stop:
			return
		}
		if s.pause(verdictTime) {
			s.isFast.Store(false)
		}
	}
}

// probe reports whether the disk reads random files at fastRate. That is also true if they are all cached.
func (s *Store) probe() bool {
	s.probeReads.Store(minQueue)
	defer s.probeReads.Store(0)
	sample, _ := s.index.SampleValues(probeFiles)
	deadline := time.Now().Add(probeTime)
	var meter readMeter
	var readers sync.WaitGroup
	for first := range minQueue {
		readers.Go(func() {
			for i := first; i < min(len(sample), probeFiles) && time.Now().Before(deadline); i += minQueue {
				// The key may have no file yet, and the scrub reports other errors.
				_, _ = meter.measure(func() ([]byte, error) { return s.volume.FS.ReadFile(keyPath(sample[i].Key)) })
			}
		})
	}
	readers.Wait()
	return !meter.isBelow(fastRate)
}
