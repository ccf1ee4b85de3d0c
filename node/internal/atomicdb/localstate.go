package atomicdb

// LocalState returns the state of a database according to this node's copy of its head, which may be stale.
// d may be nil.
func (d *Databases) LocalState(number int) State {
	if d == nil || !d.HasHead(number) {
		return Ordinary
	}
	if h := d.localHead(number, nil); h != nil {
		return h.State
	}
	return Unreadable
}
