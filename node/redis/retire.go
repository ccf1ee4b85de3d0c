package redis

// retire is drain for a planned move of the client to another node. Any goroutine may call it.
func (s *session) retire() {
	s.conn.Retire()
	s.cancel()
}

// InTransaction implements transport.Handler.
func (s *session) InTransaction() bool {
	t := &s.transaction
	return t.isOpen() || t.watch != nil || len(t.watches.keys) > 0
}
