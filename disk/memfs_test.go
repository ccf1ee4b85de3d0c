package disk

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk/internal/volume"
)

// memFS is an in-memory file system that simulates power cuts. A file keeps its content as of its
// last sync, and a directory keeps its names as of its last sync. Any subset of the later changes
// may survive. Only a rename is atomic, even between directories: both names change or neither
// does, and syncing one directory makes the other name durable too.
type memFS struct {
	// on, if not nil, is called before each step that changes or syncs something. If it returns an
	// error, the step is not done and returns that error. There are two exceptions: with errLie the
	// step is not done but succeeds, and with a lateError it is done and then fails. Calls do not
	// overlap.
	on func(step) error
	// onRead does the same for steps that read a file.
	onRead func(name string) error
	// bad is a part of a file that cannot be read.
	bad struct {
		name     string
		from, to int64
	}

	hooks  sync.Mutex // held while on is called
	mu     sync.Mutex // guards the fields below and all nodes
	root   *memNode
	dead   bool // the process that used it was killed
	locked bool
}

// step is one change of the file system.
type step struct {
	op, name string
	end      int // of a write: its end in the file
}

func (s step) String() string { return s.op + " " + s.name }

var (
	errLie  = errors.New("pretend success")
	errDead = errors.New("process was killed")
)

// lateError is the error of a step that was done nevertheless.
type lateError struct{ error }

// memNode is a file or a directory.
type memNode struct {
	data, synced []byte // of a file
	shared       bool   // synced or a clone has the same memory as data, so that writes copy it first
	name         string // to which it was renamed

	names, durable map[string]*memNode // of a directory
	changes        []memChange         // since it was synced
}

type memChange struct {
	name string
	node *memNode // nil if it was removed
	// A rename makes two changes, with the same pointer. It is nil in other changes.
	rename *int
	other  *memNode // the directory of the other change
}

func newDir() *memNode {
	return &memNode{names: map[string]*memNode{}, durable: map[string]*memNode{}}
}

func newMemFS() *memFS { return &memFS{root: newDir()} }

func (n *memNode) set(name string, node *memNode) { n.change(memChange{name: name, node: node}) }

func (n *memNode) change(c memChange) {
	if c.node == nil {
		delete(n.names, c.name)
	} else {
		n.names[c.name] = c.node
	}
	n.changes = append(n.changes, c)
}

// sync makes the names of a directory durable, and for renames also the names in the other
// directory.
func (n *memNode) sync() {
	for _, c := range n.changes {
		other := c.other
		if other == nil || other == n {
			continue
		}
		at := slices.IndexFunc(other.changes, func(o memChange) bool { return o.rename == c.rename })
		if at < 0 {
			continue
		}
		same := other.changes[at]
		if same.node == nil {
			delete(other.durable, same.name)
		} else {
			other.durable[same.name] = same.node
		}
		passed := slices.DeleteFunc(slices.Clone(other.changes[:at+1]), func(o memChange) bool { return o.name == same.name })
		other.changes = append(passed, other.changes[at+1:]...)
	}
	n.durable = maps.Clone(n.names)
	n.changes = nil
}

// failsWith returns a hook that makes each step fail for which at returns true.
func failsWith(err error, at func(s step) bool) func(step) error {
	return func(s step) error {
		if at(s) {
			return err
		}
		return nil
	}
}

// isStep returns a function that reports whether a step does op with a file whose name matches
// pattern.
func isStep(op, pattern string) func(step) bool {
	return func(s step) bool {
		ok, _ := path.Match(pattern, s.name)
		return s.op == op && ok
	}
}

// killBefore kills the process that uses m before a step for which at returns true.
func (m *memFS) killBefore(at func(step) bool) {
	m.on = func(s step) error {
		if at(s) {
			m.kill()
			return errDead
		}
		return nil
	}
}

// clone returns an independent copy of the file system, with the same durable state.
func (m *memFS) clone() *memFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &memFS{root: m.root.clone(map[*memNode]*memNode{nil: nil})}
}

// clone copies n and all nodes to which it refers, except those that clones has already.
func (n *memNode) clone(clones map[*memNode]*memNode) *memNode {
	if c, done := clones[n]; done {
		return c
	}
	n.shared = true
	c := new(*n)
	clones[n] = c
	if n.names == nil {
		return c
	}
	c.names, c.durable, c.changes = maps.Clone(n.names), maps.Clone(n.durable), slices.Clone(n.changes)
	for _, names := range []map[string]*memNode{c.names, c.durable} {
		for name, child := range names {
			names[name] = child.clone(clones)
		}
	}
	for i, change := range c.changes {
		c.changes[i].node, c.changes[i].other = change.node.clone(clones), change.other.clone(clones)
	}
	return c
}

// kill kills the process that uses m, and returns the same files for the next process.
func (m *memFS) kill() *memFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dead = true
	return &memFS{root: m.root, on: m.on, bad: m.bad}
}

// cut simulates a power cut and returns the surviving files. seed selects which unsynced changes
// survive.
func (m *memFS) cut(seed uint64) *memFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dead = true
	c := powerCut{rand.New(rand.NewPCG(seed, 0)), map[*memNode]*memNode{}, map[*int]bool{}}
	return &memFS{root: m.root.afterCut(c), on: m.on}
}

// powerCut holds the decisions so far about which changes survive.
type powerCut struct {
	random  *rand.Rand
	left    map[*memNode]*memNode
	renamed map[*int]bool
}

// survives decides about a change in a directory of which no, half or all changes survive.
func (p powerCut) survives(c memChange, chance int) bool {
	survives, decided := p.renamed[c.rename]
	if c.rename == nil || !decided {
		survives = p.random.IntN(2) < chance
		p.renamed[c.rename] = survives
	}
	return survives
}

func (n *memNode) afterCut(p powerCut) *memNode {
	if done, ok := p.left[n]; ok {
		return done
	}
	if n.names == nil {
		data := n.dataAfterCut(p.random)
		p.left[n] = &memNode{data: data, synced: data, shared: true}
		return p.left[n]
	}
	names := maps.Clone(n.durable)
	chance := p.random.IntN(3)
	for _, c := range n.changes {
		if !p.survives(c, chance) {
			continue
		}
		if c.node == nil {
			delete(names, c.name)
		} else {
			names[c.name] = c.node
		}
	}
	result := newDir()
	p.left[n] = result
	for _, name := range slices.Sorted(maps.Keys(names)) {
		result.names[name] = names[name].afterCut(p)
	}
	result.durable = maps.Clone(result.names)
	return result
}

func (n *memNode) dataAfterCut(random *rand.Rand) []byte {
	switch random.IntN(3) {
	case 0:
		return n.synced
	case 1:
		n.shared = true
		return n.data
	}
	size := len(n.synced)
	if len(n.data) > size {
		size += random.IntN(len(n.data) - size + 1)
	}
	torn := make([]byte, min(size, len(n.data)))
	copy(torn, n.synced)
	for at := 0; at < len(torn); at += 8 {
		if end := min(at+8, len(torn)); random.IntN(2) == 0 {
			copy(torn[at:end], n.data[at:end])
		}
	}
	return torn
}

// do runs a step under the lock, and the hook before it.
func (m *memFS) do(op, name string, change func() error) error { return m.doTo(op, name, 0, change) }

func (m *memFS) doTo(op, name string, end int, change func() error) error {
	m.mu.Lock()
	hook, dead := m.on, m.dead
	m.mu.Unlock()
	if dead {
		return errDead
	}
	if hook != nil {
		m.hooks.Lock()
		err := hook(step{op, name, end})
		m.hooks.Unlock()
		var late lateError
		switch {
		case errors.Is(err, errLie):
			return nil
		case errors.As(err, &late):
			_ = m.changed(change) // the result does not matter, because the step returns an error
			return late.error
		case err != nil:
			return err
		}
	}
	return m.changed(change)
}

func (m *memFS) changed(change func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dead {
		return errDead
	}
	return change()
}

// doRead runs a reading step.
func (m *memFS) doRead(name string, read func() error) error {
	if m.onRead != nil {
		if err := m.onRead(name); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dead {
		return errDead
	}
	return read()
}

// find returns the node of a name, its directory and its last element.
func (m *memFS) find(name string) (node, dir *memNode, base string) {
	node = m.root
	if name == topDir {
		return node, nil, ""
	}
	for base = range strings.SplitSeq(name, "/") {
		if node == nil {
			return nil, nil, ""
		}
		node, dir = node.names[base], node
	}
	return node, dir, base
}

func notExist(op, name string) error {
	return &fs.PathError{Op: op, Path: name, Err: fs.ErrNotExist}
}

func (m *memFS) Lock() (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.locked {
		return nil, &volume.LockedError{}
	}
	m.locked = true
	m.root.set("lock", &memNode{})
	return memLock{m}, nil
}

type memLock struct{ m *memFS }

func (l memLock) Close() error {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	l.m.locked = false
	return nil
}

func (m *memFS) List(dir string) (names []string, err error) {
	err = m.doRead(dir, func() error {
		n, _, _ := m.find(dir)
		if n == nil {
			return notExist("list", dir)
		}
		names = slices.Sorted(maps.Keys(n.names))
		return nil
	})
	return names, err
}

func (m *memFS) ReadFile(name string) (data []byte, err error) {
	err = m.doRead(name, func() error {
		n, _, _ := m.find(name)
		if n == nil {
			return notExist("read", name)
		}
		data = bytes.Clone(n.data)
		return nil
	})
	return data, err
}

func (m *memFS) Mkdir(dir string) error {
	m.mu.Lock()
	n, _, _ := m.find(dir)
	m.mu.Unlock()
	if n != nil {
		return m.doRead(dir, func() error { return nil })
	}
	return m.do("mkdir", dir, func() error {
		n, parent, base := m.find(dir)
		if n == nil {
			parent.set(base, newDir())
		}
		return nil
	})
}

func (m *memFS) OpenFile(name string, flag int) (volume.File, error) {
	f := &memFile{m: m, name: name}
	open := func() error {
		n, dir, base := m.find(name)
		switch {
		case n == nil && (dir == nil || flag&os.O_CREATE == 0):
			return notExist("open", name)
		case n != nil && flag&os.O_EXCL != 0:
			return fmt.Errorf("open %s: %w", name, fs.ErrExist)
		case n == nil:
			n = &memNode{}
			dir.set(base, n)
		}
		f.node = n
		return nil
	}
	m.mu.Lock()
	n, dir, _ := m.find(name)
	m.mu.Unlock()
	if flag&os.O_EXCL != 0 || n == nil && dir != nil && flag&os.O_CREATE != 0 {
		return f, m.do("create", name, open)
	}
	return f, m.doRead(name, open)
}

func (m *memFS) OpenDir(dir string) (volume.Directory, error) {
	f := &memFile{m: m, name: dir}
	return f, m.doRead(dir, func() error {
		if f.node, _, _ = m.find(dir); f.node == nil {
			return notExist("open", dir)
		}
		return nil
	})
}

func (m *memFS) Rename(from, to string) error {
	return m.do("rename", to, func() error {
		n, fromDir, fromBase := m.find(from)
		_, toDir, toBase := m.find(to)
		if n == nil || toDir == nil {
			return notExist("rename", from)
		}
		n.name = to
		rename := new(int)
		toDir.change(memChange{toBase, n, rename, fromDir})
		fromDir.change(memChange{fromBase, nil, rename, toDir})
		return nil
	})
}

func (m *memFS) Remove(name string) error {
	return m.do("remove", name, func() error {
		if n, dir, base := m.find(name); n != nil {
			dir.set(base, nil)
		}
		return nil
	})
}

// memFile is an open file or directory.
type memFile struct {
	m    *memFS
	name string
	node *memNode
	at   int
}

// path is the name of the file, as far as m knows it.
func (f *memFile) path() string {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	return cmp.Or(f.node.name, f.name)
}

func (f *memFile) Read(b []byte) (n int, err error) {
	err = f.m.doRead(f.name, func() error {
		if f.at >= len(f.node.data) {
			return io.EOF
		}
		n = copy(b, f.node.data[f.at:])
		f.at += n
		return nil
	})
	return n, err
}

func (f *memFile) ReadAt(b []byte, offset int64) (n int, err error) {
	err = f.m.doRead(f.name, func() error {
		if bad := f.m.bad; f.name == bad.name && offset < bad.to && bad.from < offset+int64(len(b)) {
			return syscall.EIO
		}
		n = copy(b, f.node.data[min(int(offset), len(f.node.data)):])
		if n < len(b) {
			return io.EOF
		}
		return nil
	})
	return n, err
}

func (f *memFile) Truncate(size int64) error {
	return f.m.do("truncate", f.path(), func() error {
		f.node.data = f.node.data[:size:size]
		return nil
	})
}

func (f *memFile) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil // it changes nothing
	}
	n, err := f.WriteAt(b, int64(f.at))
	f.at += n
	return n, err
}

func (f *memFile) WriteAt(b []byte, offset int64) (int, error) {
	err := f.m.doTo("write", f.path(), int(offset)+len(b), func() error {
		if f.node.shared {
			f.node.data, f.node.shared = bytes.Clone(f.node.data), false
		}
		end := int(offset) + len(b)
		if grow := end - len(f.node.data); grow > 0 {
			f.node.data = append(f.node.data, make([]byte, grow)...)
		}
		copy(f.node.data[offset:], b)
		return nil
	})
	if err != nil {
		return 0, err
	}
	return len(b), nil
}

func (f *memFile) Stat() (fs.FileInfo, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	return memInfo{f.name, int64(len(f.node.data))}, nil
}

func (f *memFile) Sync() error {
	if f.node.names != nil {
		return f.m.do("syncdir", f.path(), func() error {
			f.node.sync()
			return nil
		})
	}
	return f.m.do("sync", f.path(), func() error {
		f.node.synced, f.node.shared = f.node.data, true
		return nil
	})
}

// SyncAll syncs everything below a directory.
func (f *memFile) SyncAll(bool) error {
	return f.m.do("syncall", f.path(), func() error {
		f.node.syncBelow()
		return nil
	})
}

func (n *memNode) syncBelow() {
	if n.names == nil {
		n.synced, n.shared = n.data, true
		return
	}
	n.sync()
	for _, child := range n.names {
		child.syncBelow()
	}
}

func (f *memFile) Close() error { return nil }

type memInfo struct {
	name string
	size int64
}

func (i memInfo) Name() string     { return i.name }
func (i memInfo) Size() int64      { return i.size }
func (memInfo) Mode() fs.FileMode  { return 0o600 }
func (memInfo) ModTime() time.Time { return time.Time{} }
func (memInfo) IsDir() bool        { return false }
func (memInfo) Sys() any           { return nil }

// volumeOn returns a volume for a Store that is not opened.
func volumeOn(files volume.FS) *volume.Volume {
	return volume.New(files, 0, hclog.NewNullLogger(), func() {})
}
