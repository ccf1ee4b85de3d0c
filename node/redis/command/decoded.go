package command

import (
	"bytes"
	"sync"
	"sync/atomic"
	"unsafe"
)

// Decoded is one version of a JSON collection with its members. It is safe for concurrent use, because an
// entry copies the members before it changes them.
type Decoded struct {
	value   []byte
	members flat

	searches atomic.Int64
	index    func() map[string]float64
}

// Share encodes the entry and returns its members for reuse. It returns nil if no command has decoded or
// changed them.
func (e *Entry) Share() *Decoded {
	e.Encode()
	if e.members == nil {
		return nil
	}
	f, isFlat := e.members.container.(*flat)
	if !isFlat || f.isShared {
		return nil
	}
	f.isShared = true
	f.searches = 0
	d := &Decoded{value: e.Value, members: *f}
	d.index = sync.OnceValue(d.members.newIndex)
	return d
}

// Reuse saves commands from decoding the entry if d has the same value, and reports whether it has.
func (e *Entry) Reuse(d *Decoded) bool {
	if e.Type != d.members.kind || !bytes.Equal(e.Value, d.value) {
		return false
	}
	f := d.members
	f.origin = d
	e.members = &members{container: &f, kind: f.kind}
	return true
}

// Size returns the approximate memory usage, including an index that may be built later.
func (d *Decoded) Size() int64 {
	const (
		copies     = 3 // the JSON, the bytes of the members, and the names in the index
		indexEntry = 56
	)
	f := &d.members
	slots := max(cap(f.list), len(f.backing))
	return f.parsed + copies*int64(len(d.value)) + int64(slots)*int64(unsafe.Sizeof(member{})+indexEntry)
}
