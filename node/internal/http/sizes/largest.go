package sizes

import (
	"cmp"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/replication"
)

const (
	// minLargeBytes is the size below which a collection in one record is not worth reporting.
	minLargeBytes = 1 << 10
	// maxCandidates is how many of the largest records are read to see whether they are collections, and
	// maxCandidateBytes is the limit of their total size.
	maxCandidates     = 20
	maxCandidateBytes = 8 << 20
	// keysPerRead is the number of index entries that cost about as much as reading one record.
	keysPerRead = 25
)

// Search describes a search for the largest collections.
type Search struct {
	Prefix string
	// Skip returns a prefix of key whose keys are all excluded, or "".
	Skip func(key string) string
	// Hints are keys that may hold a renamed collection.
	Hints []string
	// Count is the number of results. MaxKeys limits the index entries that the search visits.
	Count, MaxKeys int
}

// Largest returns the largest collections, largest first. isComplete is false if it has not examined all keys, and
// may have missed a collection that is stored in one record.
func (f *Finder) Largest(s Search) (largest []Collection, isComplete bool) {
	for _, key := range s.Hints {
		if strings.HasPrefix(key, s.Prefix) {
			f.readRoot(key)
		}
	}
	entries, isComplete := f.walk(s)
	largest = f.largestPaged(s)
	if slices.ContainsFunc(largest, func(c Collection) bool { return c.IsMoved }) {
		f.readRoots(entries, s.MaxKeys/keysPerRead)
		for _, c := range largest {
			if c.IsMoved { // c.Key may be only the beginning of a long key
				similar, _ := f.walk(Search{Prefix: c.Key, Skip: s.Skip, MaxKeys: s.MaxKeys / keysPerRead})
				f.readRoots(similar, s.MaxKeys/keysPerRead/len(largest))
			}
		}
		largest = f.largestPaged(s)
	}
	largest = append(largest, f.largestRecords(entries)...)
	return keepLargest(largest, s.Count), isComplete
}

// readRoots lets findRoot find the paged collections among the first limit entries.
func (f *Finder) readRoots(entries []replication.Entry, limit int) {
	for _, e := range entries[:min(len(entries), limit)] {
		if mayBeRoot(e.Meta) {
			f.readRoot(e.Key)
		}
	}
}

func keepLargest(list []Collection, count int) []Collection {
	slices.SortStableFunc(list, func(a, b Collection) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return list[:min(len(list), count)]
}

// walk returns the first values that a search covers.
func (f *Finder) walk(s Search) (entries []replication.Entry, isComplete bool) {
	span := replication.Span{Prefix: s.Prefix, Limit: replication.MaxSpan}
	for left := s.MaxKeys; left > 0; {
		page, err := f.Store.Range(span)
		hasMore := page.More
		for _, e := range page.Entries {
			left--
			span.After = e.Key
			if skipped := s.Skip(e.Key); skipped != "" {
				span.After = skipped + afterAll
				hasMore = true
				break
			}
			if !e.Deleted {
				entries = append(entries, e)
			}
		}
		if !hasMore {
			return entries, err == nil
		}
	}
	return entries, false
}

// largestPaged returns the collections whose pages take the most disk space.
func (f *Finder) largestPaged(s Search) (largest []Collection) {
	var trees []Collection
	left := s.MaxKeys / keysPerRead
	for tree, bytes := range f.trees(s.Prefix) {
		if left--; left < 0 || s.Prefix == "" { // keys without a prefix are in no database
			break
		}
		if bytes > 0 {
			trees = append(trees, Collection{Key: tree, Bytes: bytes})
		}
	}
	for _, tree := range keepLargest(trees, s.Count) {
		c := f.findRoot(tree.Key)
		if c.IsMoved {
			c.Bytes = tree.Bytes
		}
		if strings.HasPrefix(c.Key, s.Prefix) {
			largest = append(largest, c)
		}
	}
	return largest
}

// largestRecords returns the collections without pages among the largest of the given records.
func (f *Finder) largestRecords(entries []replication.Entry) (largest []Collection) {
	entries = slices.DeleteFunc(entries, func(e replication.Entry) bool { return e.Size < minLargeBytes })
	slices.SortStableFunc(entries, func(a, b replication.Entry) int { return cmp.Compare(b.Size, a.Size) })
	left := int64(maxCandidateBytes)
	for _, e := range entries[:min(len(entries), maxCandidates)] {
		if e.Size > left {
			continue
		}
		left -= e.Size
		r, err := f.Store.Get(e.Key)
		kind := collection.TypeOf(r.ContentType)
		switch {
		case err != nil || kind == collection.String:
		case collection.IsPaged(r.ContentType):
			if c, tree := f.readRoot(e.Key); c.Key != "" && tree == "" { // a short stream
				largest = append(largest, c)
			}
		default:
			if members, err := collection.Decode(kind, r.Value); err == nil {
				largest = append(largest, Collection{Key: e.Key, Type: kind, Len: len(members), Bytes: e.Size})
			}
		}
	}
	return largest
}
