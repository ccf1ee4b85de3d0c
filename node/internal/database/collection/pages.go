package collection

import (
	"bytes"
	"strings"
)

// Page is a decoded part of a large collection.
type Page interface {
	// Encode returns the bytes to store.
	Encode() []byte
	// Size returns the approximate length of Encode in constant time.
	Size() int64
}

// Pages stores the pages of large collections within a transaction.
type Pages interface {
	// NewTree returns a unique name for the pages of one collection.
	NewTree() string
	// Load returns a page, which the caller may modify if it then calls Store. Load aborts the
	// transaction with a panic if the page is missing or invalid, or if a limit is exceeded.
	Load(tree string, n uint64, decode func([]byte) (Page, error)) Page
	// Store records that a page is new or has changed. It may follow Free for the same number.
	Store(tree string, n uint64, p Page)
	// Free deletes a page.
	Free(tree string, n uint64)
}

// pagedPrefix and the name of a type form the content type of a root record.
const pagedPrefix = "application/vnd.snakes.paged; redis="

// IsPaged reports whether a content type is that of the root record of a paged collection. Clients
// must not be allowed to write such records.
func IsPaged(contentType string) bool { return strings.HasPrefix(contentType, pagedPrefix) }

// TreeOf returns the name of the pages that a record refers to, or "" if it has none.
func TreeOf(contentType string, value []byte) string {
	if !IsPaged(contentType) {
		return ""
	}
	name, _, _ := bytes.Cut(value, []byte("\n"))
	return string(name)
}

// WithTree returns the value of a root record that refers to another name for its pages.
func WithTree(root []byte, tree string) []byte {
	_, rest, _ := bytes.Cut(root, []byte("\n"))
	return append([]byte(tree+"\n"), rest...)
}

// defaultPageSize lets a page and the header of its record fit in one disk block of 4 KiB.
const defaultPageSize = 3700

// PageSize returns the size above which a page is split. An implementation of Pages can choose it
// with a PageSize method. It is not part of the format.
func PageSize(pages Pages) int {
	if sized, ok := pages.(interface{ PageSize() int }); ok {
		return sized.PageSize()
	}
	return defaultPageSize
}

// maxFreeNumbers limits the list of reusable page numbers, which is rewritten with every change.
const maxFreeNumbers = 64

// pager numbers the pages of one collection. It reuses the numbers of freed pages, so that a queue
// of constant length overwrites the same records instead of leaving a tombstone for each page.
type pager struct {
	pages    Pages
	pageSize int
	name     string // empty until the first page is needed
	next     uint64
	free     []uint64
	// revision counts the page writes, so that the root changes whenever a page does. Keyspace
	// notifications compare roots to find out whether a write has changed only the TTL.
	revision uint64
}

// add stores a new page and returns its number.
func (p *pager) add(n *node) (number uint64) {
	if p.name == "" {
		p.name = p.pages.NewTree()
	}
	if last := len(p.free) - 1; last >= 0 {
		number = p.free[last]
		p.free = p.free[:last]
	} else {
		number = p.next
		p.next++
	}
	p.store(number, n)
	return number
}

func (p *pager) store(number uint64, n *node) {
	p.revision++
	p.pages.Store(p.name, number, n)
}

func (p *pager) release(number uint64) {
	p.pages.Free(p.name, number)
	if len(p.free) < maxFreeNumbers {
		p.free = append(p.free, number)
	}
}

// load returns child i of parent. Levels must decrease and counts must add up, so that no
// combination of stale pages can cause an endless loop.
func (p *pager) load(parent *node, i int) *node {
	c := &parent.children[i]
	n := p.pages.Load(p.name, c.page, decodePage).(*node)
	if n.level != parent.level-1 || !n.reconcile(c.count) {
		panic(inconsistent("page %d of the collection %s does not match its parent", c.page, p.name))
	}
	return n
}
