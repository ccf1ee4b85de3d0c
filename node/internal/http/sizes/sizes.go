package sizes

import (
	"iter"
	"strings"
	"sync"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/replication"
)

const (
	// maxRootBytes is the size above which a record is not examined as a root. A larger root holds a huge member
	// itself, so its size is not misleading.
	maxRootBytes = 64 << 10
	// maxRenamed limits the memory of Finder.renamed.
	maxRenamed = 4096
	// afterAll sorts after every character of a key.
	afterAll = "\xff"
)

// Store holds the records of this node.
type Store interface {
	Get(key string) (replication.Record, error)
	Range(span replication.Span) (replication.RangeResult, error)
	Usage(prefix string) disk.Usage
}

// Finder measures collections. It is safe for concurrent use.
type Finder struct {
	Store Store

	mu      sync.Mutex        // guards renamed
	renamed map[string]string // by tree, the key at which it was last found, if that is not its first key
}

// Collection describes a hash, set, sorted set, list or stream.
type Collection struct {
	Key  string
	Type collection.Type
	// Len is the number of members, and Bytes their total size.
	Len   int
	Bytes int64
	// IsMoved is set for pages whose root was not found, because it has been renamed or deleted. Key is then the
	// key for which they were created, and Bytes is their disk space.
	IsMoved bool
}

// Correct replaces the size of each paged collection in a sorted listing by the size of its members.
func (f *Finder) Correct(entries []replication.Entry) {
	byDatabase := make(map[string][]*replication.Entry)
	for i := range entries {
		if e := &entries[i]; mayBeRoot(e.Meta) {
			prefix := e.Key[:strings.IndexByte(e.Key, '/')+1]
			byDatabase[prefix] = append(byDatabase[prefix], e)
		}
	}
	for prefix, candidates := range byDatabase {
		known, isComplete := f.measureAll(prefix, len(candidates))
		for _, e := range candidates {
			if size, isKnown := known[e.Key]; isKnown {
				e.Size = size
			} else if !isComplete {
				if c, tree := f.readRoot(e.Key); tree != "" {
					e.Size = c.Bytes
				}
			}
		}
	}
}

// mayBeRoot reports whether a record can be the root of a paged collection.
func mayBeRoot(m replication.Meta) bool {
	return m.Version.IsWriteBack() && !m.Deleted && m.Size <= maxRootBytes
}

// measureAll returns the size of each paged collection of a database, by key. It stops at the first one whose root
// it does not find, and after limit of them, because reading the listed records is then the better way.
func (f *Finder) measureAll(prefix string, limit int) (sizes map[string]int64, isComplete bool) {
	sizes = make(map[string]int64)
	for tree, bytes := range f.trees(prefix) {
		if limit--; limit < 0 {
			return sizes, false
		}
		if bytes == 0 {
			continue
		}
		c := f.findRoot(tree)
		if c.IsMoved {
			return sizes, false
		}
		sizes[c.Key] = c.Bytes
	}
	return sizes, true
}

// trees yields the name and the disk space of each tree of pages that was created for a key with a prefix. A tree
// that has only tombstones left takes no space. Neither does the name record of a long key, which shares the prefix.
func (f *Finder) trees(prefix string) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		span := replication.Span{Prefix: replication.PagePrefix + prefix, Limit: 1}
		for {
			page, _ := f.Store.Range(span) // the node reports a corrupt index elsewhere
			if len(page.Entries) == 0 {
				return
			}
			key := page.Entries[0].Key
			tree := strings.TrimRight(key, "0123456789")
			var bytes int64
			if !longname.IsRecordKey(key) {
				bytes = f.Store.Usage(tree).Bytes
			}
			if !yield(tree, bytes) {
				return
			}
			span.After = tree + afterAll
		}
	}
}

// firstKey returns the key for which a tree was created, or the beginning of that key if it is long.
func firstKey(tree string) string {
	name := strings.TrimPrefix(tree, replication.PagePrefix)
	return name[:max(0, strings.LastIndexByte(name, '~'))]
}

// findRoot returns the collection that consists of a tree, if it is at its first key or at the last known one.
func (f *Finder) findRoot(tree string) Collection {
	f.mu.Lock()
	lastKey := f.renamed[tree]
	f.mu.Unlock()
	for _, key := range []string{lastKey, firstKey(tree)} {
		if key == "" {
			continue
		}
		if c, found := f.readRoot(key); found == tree {
			return c
		}
	}
	return Collection{Key: firstKey(tree), IsMoved: true}
}

// readRoot returns the paged collection at a key and the name of its tree, which is empty if it has none.
func (f *Finder) readRoot(key string) (c Collection, tree string) {
	r, err := f.Store.Get(key)
	if err != nil || !collection.IsPaged(r.ContentType) {
		return c, ""
	}
	p, err := collection.Open(collection.TypeOf(r.ContentType), r.Value, nil)
	if err != nil {
		return c, ""
	}
	tree = collection.TreeOf(r.ContentType, r.Value)
	if tree != "" && key != firstKey(tree) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.renamed == nil || len(f.renamed) == maxRenamed {
			f.renamed = make(map[string]string)
		}
		f.renamed[tree] = key
	}
	return Collection{Key: key, Type: p.Type(), Len: p.Len(), Bytes: p.Bytes()}, tree
}
