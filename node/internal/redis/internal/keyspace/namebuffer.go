package keyspace

const (
	maxSharedName = 128
	sharedBytes   = 16 * maxSharedName
)

// nameBuffer saves an allocation for each listed name. Only short names share an array, so a page holds little more
// memory than its names need. The zero value is ready to use.
type nameBuffer struct{ free []byte }

// copy returns a copy of text, which the next call may overwrite unless it is passed to keep.
func (b *nameBuffer) copy(text string) []byte {
	if len(text) > maxSharedName {
		return []byte(text)
	}
	if b.free == nil || len(text) > len(b.free) {
		b.free = make([]byte, sharedBytes)
	}
	n := copy(b.free, text)
	return b.free[:n:n]
}

// keep protects the last result of copy.
func (b *nameBuffer) keep(name []byte) {
	if len(name) <= maxSharedName {
		b.free = b.free[len(name):]
	}
}
