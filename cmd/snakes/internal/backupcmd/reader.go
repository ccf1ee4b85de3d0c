package backupcmd

import (
	"io"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
)

// transferReader shows the progress of a transfer and restarts its idle timer at each read.
type transferReader struct {
	io.Reader
	timer    *cli.IdleTimer // may be nil
	progress *cli.Progress
	size     int64 // 0: unknown
	// upload means that the data comes from a local source. The timer is then paused during reads,
	// because a slow source does not indicate a stalled server.
	upload bool

	start time.Time
	bytes int64
}

// Read implements io.Reader.
func (t *transferReader) Read(p []byte) (int, error) {
	if t.start.IsZero() {
		t.start = time.Now()
	}
	if t.upload {
		t.timer.Pause()
	}
	n, err := t.Reader.Read(p)
	if n > 0 || t.upload {
		t.timer.Restart()
	}
	t.bytes += int64(n)
	perSecond := float64(t.bytes) / max(time.Since(t.start).Seconds(), 0.001)
	if t.size > 0 {
		t.progress.ShowShare(float64(t.bytes)/float64(t.size), perSecond)
	} else {
		t.progress.ShowBytes(t.bytes, perSecond)
	}
	return n, err
}
