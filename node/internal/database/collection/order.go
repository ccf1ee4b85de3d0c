package collection

// PageOrder returns the key by which pages sort the name of a member of a hash, set or sorted set.
func PageOrder(name []byte) uint64 { return hashOf(name) }
