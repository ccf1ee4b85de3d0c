package index

// damage has the damaged records and counts them.
type damage struct {
	cells           map[cellRef]bool // Invariant: has the cells with damaged records
	found, repaired uint64           // since FinishLoading
}

// update counts a record as found or repaired if its state changes.
func (d *damage) update(was, is bool) {
	switch {
	case is && !was:
		d.found++
	case was && !is:
		d.repaired++
	}
}

// Damaged returns the entries of up to n damaged records, and up to n unreadable files. The
// selection varies between calls.
func (x *Index) Damaged(n int) (entries []Entry, unreadable []string) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for r := range x.damage.cells {
		if len(entries) == n {
			break
		}
		entries = append(entries, x.entry(r))
	}
	for file := range x.unreadable {
		if len(unreadable) == n {
			break
		}
		unreadable = append(unreadable, file)
	}
	return entries, unreadable
}

// CountRepaired counts a damaged record that was repaired before it was marked with Set.
func (x *Index) CountRepaired() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.damage.found++
	x.damage.repaired++
}

// DamageStats returns how many records are damaged now, and how many were found damaged and
// repaired since FinishLoading. Records that were damaged at that time count as found.
func (x *Index) DamageStats() (now int, found, repaired uint64) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.damage.cells) + len(x.unreadable), x.damage.found, x.damage.repaired
}
