package replica

import (
	"testing"
	"time"
)

// The cluster time continues after a restart of the process, and after a reboot that leaves the
// wall clock behind.
func TestClusterTimeContinuesAfterARestart(t *testing.T) {
	const minute, hour = time.Minute, time.Hour
	saved := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for name, row := range map[string]struct {
		ahead      time.Duration // of the wall clock, when the time was saved after an hour of uptime
		boot       string        // it was "1"
		up         time.Duration // now
		wall, want time.Duration // after the time that was saved
	}{
		"the process":                                {0, "1", hour + minute, minute, minute},
		"the process, and the clock was set":         {0, "1", hour + minute, 2 * hour, minute},
		"the machine":                                {0, "2", minute, 8 * hour, 8 * hour},
		"the machine, whose clock had been set":      {2 * hour, "2", minute, 10 * hour, 8 * hour},
		"the machine, whose clock is behind":         {0, "2", minute, -24 * hour, 0},
		"in a container that does not say which one": {0, "", hour + minute, 2 * hour, 2 * hour},
		"the machine, where the uptime went back":    {0, "1", minute, 2 * hour, 2 * hour},
	} {
		t.Run(name, func(t *testing.T) {
			text := savedTime{at: saved, ahead: row.ahead, uptime: hour, boot: "1"}.encode()
			before, err := parseSavedTime(text)
			if err != nil {
				t.Fatal(err)
			}
			wall := saved.Add(row.wall)
			cfg := Config{Now: func() time.Time { return wall }, Uptime: func() time.Duration { return row.up }, Boot: row.boot}
			now := openClusterTime(cfg.WithDefaults(), before)
			if got := now.Now().Sub(saved); got != row.want {
				t.Errorf("it is %v after the time that was saved, want %v", got, row.want)
			}
			now.followWall()
			if got := now.ToWall(now.Now().UnixMilli()); got != wall.UnixMilli() {
				t.Errorf("the wall clock is said to be at %v, want %v", time.UnixMilli(got).UTC(), wall)
			}
		})
	}
}

// The format of release 1.0.0 is accepted, and invalid text is rejected.
func TestTimeOfAnEarlierReleaseIsRead(t *testing.T) {
	got, err := parseSavedTime([]byte("1767323045000"))
	if err != nil || !got.at.Equal(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)) || got.boot != "" {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, text := range []string{"", "x", "1 2", "1 2 3"} {
		if got, err := parseSavedTime([]byte(text)); err == nil {
			t.Errorf("%q is taken for %+v", text, got)
		}
	}
}
