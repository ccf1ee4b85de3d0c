package redis

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
)

func TestInfoReportsAPeakThatHasPassed(t *testing.T) {
	const burst = 64 << 20
	runtime.KeepAlive(make([]byte, burst))
	debug.FreeOSMemory()
	c := newCluster().start(t, nil).dial()
	c.send("info memory")
	fields := make(map[string]string)
	for line := range strings.SplitSeq(c.reply(), `\r\n`) {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = value
	}
	used, _ := strconv.ParseFloat(fields["used_memory"], 64)
	peak, _ := strconv.ParseFloat(fields["used_memory_peak"], 64)
	human := fmt.Sprintf("%.2fM", peak/(1<<20))
	if peak >= 1<<30 {
		human = fmt.Sprintf("%.2fG", peak/(1<<30))
	}
	if peak < max(used, burst) || fields["used_memory_peak_human"] != human ||
		fields["used_memory_peak_perc"] != fmt.Sprintf("%.2f%%", 100*used/peak) {
		t.Errorf("got %v, want a consistent peak of at least %d", fields, burst)
	}
}
