package backups

import "time"

const (
	// checkInterval is how often a node checks for a reason to take an extra backup.
	checkInterval = 10 * time.Second
	// minGrowth is the number of new keys below which only an empty backup counts as outdated.
	minGrowth = 100
)

// growth detects that the number of keys has risen well above that of the last backup.
type growth struct {
	keys      uint64
	sampledAt time.Time
	// isSteady is set if the number has changed by at most 1% since the previous sample. Waiting for
	// that puts the backup after an import instead of into its middle.
	isSteady bool
	// handled is the number of keys at this node's last backup, or a lower number since. It prevents
	// endless backups if the node counts keys that backups omit.
	handled uint64
}

// sample records the current number of keys, unless the previous sample is recent.
func (g *growth) sample(keys uint64) {
	if time.Since(g.sampledAt) < checkInterval {
		return
	}
	g.isSteady = max(keys, g.keys)-min(keys, g.keys) <= keys/100
	g.keys = keys
	g.handled = min(g.handled, keys)
	g.sampledAt = time.Now()
}

// exceeds reports whether a backup with the given number of keys is outdated.
func (g *growth) exceeds(backedUp uint64) bool {
	base := max(backedUp, g.handled)
	return g.isSteady && (base == 0 && g.keys > 0 || g.keys >= base+max(base/4, minGrowth))
}
