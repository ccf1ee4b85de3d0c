package command

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/valkeytest"
)

func TestHyperLogLogsAreWrittenOnlyWhenTheyChange(t *testing.T) {
	entry := new(Entry)
	for _, step := range []struct {
		line, reply string
		changed     bool
	}{
		{"pfcount k", "(integer) 0", false},
		{"pfadd k", "(integer) 1", true},
		{"pfadd k", "(integer) 0", false},
		{"pfadd k a b", "(integer) 1", true},
		{"pfadd k b a", "(integer) 0", false},
		{"pfcount k", "(integer) 2", false},
		{"pfcount k k", "(integer) 2", false},
		{"pfmerge k k", "OK", true},
		{"append k x", "(integer) 25", true},
		{"pfadd k c", "(error) INVALIDOBJ Corrupted HLL object detected", false},
		{"pfcount k", "(error) INVALIDOBJ Corrupted HLL object detected", false},
		{"pfcount k k", "(error) INVALIDOBJ Corrupted HLL object detected", false},
		{"pfmerge k", "(error) INVALIDOBJ Corrupted HLL object detected", false},
	} {
		entry = stored(entry)
		if got := valkeytest.Show(applyLine(entry, step.line)); got != step.reply || entry.Changed != step.changed {
			t.Errorf("%s: got %s and changed=%t, want %s and %t", step.line, got, entry.Changed, step.reply, step.changed)
		}
	}
}

func TestAHyperLogLogAboveTheSizeLimitIsNotWritten(t *testing.T) {
	entry := &Entry{MaxValue: 22}
	applyLine(entry, "pfadd k a")
	entry = stored(entry)
	if reply := applyLine(entry, "pfadd k b"); MissingFeature(reply) != resp.LargeValues || entry.Changed {
		t.Errorf("got %s and changed=%t, want TOOLARGE and no change", valkeytest.Show(reply), entry.Changed)
	}
}

func TestPFMergeKeepsConcurrentAdditionsToItsDestination(t *testing.T) {
	destination := new(Entry)
	source := new(Entry)
	applyLine(source, "pfadd source a b")
	added := 0
	entries := map[string]*Entry{"destination": destination, "source": source}
	reply := transactLine(entries, "pfmerge destination source", func() {
		added++
		applyLine(destination, fmt.Sprint("pfadd destination ", added))
	})
	count := applyLine(destination, "pfcount destination").Integer
	if got := valkeytest.Show(reply); got != "OK" || count != int64(2+added) {
		t.Errorf("got %s and the count %d, want OK and %d", got, count, 2+added)
	}
}

func TestPFCountFollowsEveryChangeOfAnEntry(t *testing.T) {
	lines := []string{"pfadd k a%d", "pfadd k b%[1]d c%[1]d", "pfmerge k", "del k", "append k %d", "setbit k 14%d 1"}
	rapid.Check(t, func(t *rapid.T) {
		entry := new(Entry)
		for range 20 {
			line := rapid.SampledFrom(lines).Draw(t, "command")
			if strings.Contains(line, "%") {
				line = fmt.Sprintf(line, rapid.IntRange(0, 9).Draw(t, "element"))
			}
			applyLine(entry, line)
			got := valkeytest.Show(applyLine(entry, "pfcount k"))
			if want := valkeytest.Show(applyLine(stored(entry), "pfcount k")); got != want {
				t.Fatalf("after %s: got %s, want %s", line, got, want)
			}
		}
	})
}
