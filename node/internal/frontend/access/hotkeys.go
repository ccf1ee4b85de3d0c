package access

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/client"
)

const (
	// sampleOneIn is the inverse of the probability that an operation is counted.
	sampleOneIn = 256
	// The counts cover the current minute and the hotKeyMinutes - 1 minutes before it.
	hotKeyMinutes = 5
	// keysPerMinute limits the keys that are counted in each minute. A key with more than
	// 1/keysPerMinute of the samples is always among them.
	keysPerMinute = 256
)

// HotKeys estimates which keys the clients of this node use most. It samples operations at random,
// and keeps the most frequent keys of each minute with the algorithm of Misra and Gries ("Finding
// repeated elements", 1982). Its memory is therefore bounded by about 500 KiB.
//
// The zero value is ready to use, and a nil *HotKeys counts nothing. It is safe for concurrent use.
type HotKeys struct {
	// SamplesAll makes every operation a sample, so that tests are deterministic. It must be set before the first.
	SamplesAll bool

	mu      sync.Mutex // guards minutes
	minutes [hotKeyMinutes]minuteCounts
}

// minuteCounts has the samples of one minute.
type minuteCounts struct {
	minute int64 // since 1970
	keys   map[string]*keyCounts
}

// keyCounts has the samples of a key since it was last added to its minute.
type keyCounts struct {
	reads, writes uint64
	weight        int // the samples minus the calls of evict; the key is removed at 0
}

// count counts a read or write of key with a probability of 1/sampleOneIn.
func (h *HotKeys) count(key string, isWrite bool) {
	if h != nil && (h.SamplesAll || rand.Uint32()%sampleOneIn == 0) {
		h.addSample(key, isWrite)
	}
}

func (h *HotKeys) addSample(key string, isWrite bool) {
	minute := currentMinute()
	h.mu.Lock()
	defer h.mu.Unlock()
	m := &h.minutes[uint64(minute)%hotKeyMinutes]
	if m.minute != minute || m.keys == nil {
		*m = minuteCounts{minute: minute, keys: make(map[string]*keyCounts)}
	}
	counts := m.keys[key]
	if counts == nil && len(m.keys) == keysPerMinute {
		m.evict()
		return
	}
	if counts == nil {
		counts = new(keyCounts)
		m.keys[strings.Clone(key)] = counts // key may be part of a large request
	}
	counts.weight++
	if isWrite {
		counts.writes++
	} else {
		counts.reads++
	}
}

// evict lowers all weights by one, and removes the keys that have none left. Each step undoes an
// earlier increment, so the amortized cost per sample is constant.
func (m *minuteCounts) evict() {
	for key, counts := range m.keys {
		counts.weight--
		if counts.weight == 0 {
			delete(m.keys, key)
		}
	}
}

func currentMinute() int64 { return time.Now().Unix() / 60 }

// busiest returns the estimates for up to limit keys that pass isVisible, with the busiest first.
func (h *HotKeys) busiest(limit int, isVisible func(key string) bool) []client.HotKey {
	if h == nil {
		return nil
	}
	totals := h.sum(isVisible)
	if !h.SamplesAll { // a single sample may be the only operation on its key
		maps.DeleteFunc(totals, func(_ string, k client.HotKey) bool { return k.Reads+k.Writes == sampleOneIn })
	}
	keys := slices.SortedFunc(maps.Values(totals), func(a, b client.HotKey) int {
		return cmp.Or(cmp.Compare(b.Reads+b.Writes, a.Reads+a.Writes), strings.Compare(a.Key, b.Key))
	})
	return keys[:min(len(keys), limit)]
}

// sum returns the estimates for the last hotKeyMinutes minutes, by key.
func (h *HotKeys) sum(isVisible func(key string) bool) map[string]client.HotKey {
	totals := make(map[string]client.HotKey)
	now := currentMinute()
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.minutes {
		if m.minute <= now-hotKeyMinutes || m.minute > now { // the clock may have been set back
			continue
		}
		for key, counts := range m.keys {
			if isVisible(key) {
				total := totals[key]
				total.Key = key
				total.Reads += counts.reads * sampleOneIn
				total.Writes += counts.writes * sampleOneIn
				totals[key] = total
			}
		}
	}
	return totals
}

// HotKeys returns up to limit of the keys in the scope that this node's clients have used most in
// the last four to five minutes, with the busiest first.
func (p *Policy) HotKeys(limit int) []client.HotKey { return p.hotKeys.busiest(limit, p.Grant.Reaches) }

// admitRead is CheckRead for a key that is about to be read. It counts the read.
func (p *Policy) admitRead(key string) error {
	err := p.CheckRead(key)
	if err == nil {
		p.hotKeys.count(key, false)
	}
	return err
}

// admitWrite is CheckWrite for a key that is about to be written. It counts the write.
func (p *Policy) admitWrite(key string) error {
	err := p.CheckWrite(key)
	if err == nil {
		p.hotKeys.count(key, true)
	}
	return err
}
