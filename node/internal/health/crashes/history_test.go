package crashes

import (
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication"
)

// files is a State in memory. Writes fail with err, unless it is nil.
type files struct {
	data map[string][]byte
	err  error
}

func (f *files) LoadState(name string) ([]byte, error) {
	if data, found := f.data[name]; found {
		return data, nil
	}
	return nil, fs.ErrNotExist
}

func (f *files) SaveState(name string, data []byte) error {
	if f.err == nil {
		f.data = map[string][]byte{name: data}
	}
	return f.err
}

func (f *files) RemoveState(name string) error {
	if f.err == nil {
		delete(f.data, name)
	}
	return f.err
}

func start(state replication.State) (h *History, stop func()) {
	h = new(History)
	return h, h.Start(state, hclog.NewNullLogger())
}

func TestRecentCrashes(t *testing.T) {
	// In the events, k is a kill and a restart, g is a graceful restart, and each dot is three minutes.
	for events, want := range map[string]int{
		"": 0, "gggg": 0, "k": 1, "kkk": 3, "k.k.k.": 3, "k.k.k..": 2, "k..k..k": 2, "kkk....": 0, "kkkg": 0, "kkgk": 1,
	} {
		synctest.Test(t, func(t *testing.T) {
			state := new(files)
			h, stop := start(state)
			for _, event := range events {
				switch event {
				case '.':
					time.Sleep(3 * time.Minute)
				case 'g':
					stop()
					fallthrough
				case 'k':
					h, stop = start(state)
				}
			}
			if got := h.Stats(); got != (Stats{RecentCrashes: want}) {
				t.Errorf("%q: got %+v, want %d crashes", events, got, want)
			}
		})
	}
}

func TestAnUnusableFileCountsAsOneCrash(t *testing.T) {
	for _, content := range []string{"", "[1,", `{"a":1}`, `["9000-01-01T00:00:00Z","1970-01-01T00:00:00Z"]`} {
		h, stop := start(&files{data: map[string][]byte{stateName: []byte(content)}, err: syscall.EIO})
		stop()
		if got := h.Stats().RecentCrashes; got != 1 {
			t.Errorf("%q: got %d crashes, want 1", content, got)
		}
	}
}

func TestAPanicIsRecentForTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h History
		h.RecordPanic()
		time.Sleep(Window / 2)
		h.RecordPanic()
		for _, isRecent := range []bool{true, false} {
			time.Sleep(Window / 2)
			if got, want := h.Stats(), (Stats{Panics: 2, HasRecentPanic: isRecent}); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
	})
}
