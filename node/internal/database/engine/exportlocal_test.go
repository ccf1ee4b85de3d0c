package engine

// These methods let the model check local reads, and plant bugs in them.

// LocalFloor returns the floor of this node's copy of a head, or 0.
func (s *Store) LocalFloor(number int) int64 {
	if h := s.localHead(number, nil); h != nil {
		return h.Floor
	}
	return 0
}

// TrustLocalHead makes the local head count as committed.
func (s *Store) TrustLocalHead(number int) {
	s.status(number).committed.Store(s.localHead(number, nil))
}

// ForgetFloor hides the flushes from the next local read.
func (s *Store) ForgetFloor(number int) { s.changeShared(number, func(h *head) { h.Floor = 0 }) }

// ForgetEntries hides the entries from the next local read.
func (s *Store) ForgetEntries(number int) { s.changeShared(number, func(h *head) { h.entries = nil }) }

// KeepSharedHead lets the head of the previous local read pass for the current one.
func (s *Store) KeepSharedHead(number int) {
	if last := s.status(number).shared.Load(); last != nil {
		s.changeShared(number, func(h *head) { *h = *last.head })
	}
}

func (s *Store) changeShared(number int, change func(*head)) {
	status := s.status(number)
	stored, _ := s.readLocal(status.headKey)
	if h, err := decodeHead(stored, nil); err == nil {
		change(h)
		status.shared.Store(&versionedHead{h, stored.Version})
		status.committed.Store(nil)
	}
}

// ReadLocalIgnoringExpiry is ReadLocal without a clock.
func (s *Store) ReadLocalIgnoringExpiry(key string) (record, bool) {
	view, isReady := s.viewOf(NumberOf(key), s.localHead(NumberOf(key), nil))
	r, ok := s.readLocal(key)
	if !isReady || !ok {
		return record{}, false
	}
	return view.resolve(key, r, func(int64) bool { return false })
}
