package pagetest

import (
	"fmt"

	"github.com/protocol7/snakes/node/internal/database/collection"
)

// Key identifies a page.
type Key struct {
	Tree   string
	Number uint64
}

// Pages implements [collection.Pages] with the caching rules of a database.
type Pages struct {
	// Records holds the committed pages.
	Records map[Key][]byte
	// Reads and Writes count the pages that were decoded and encoded.
	Reads, Writes int

	pageSize int
	trees    int
	cache    map[Key]collection.Page // nil for a freed page
	dirty    map[Key]bool
}

// New returns an empty store with the given page size.
func New(pageSize int) *Pages {
	return &Pages{
		Records: map[Key][]byte{}, pageSize: pageSize, cache: map[Key]collection.Page{}, dirty: map[Key]bool{},
	}
}

// PageSize returns the argument of New.
func (p *Pages) PageSize() int { return p.pageSize }

// NewTree implements [collection.Pages].
func (p *Pages) NewTree() string {
	p.trees++
	return fmt.Sprint("tree", p.trees)
}

// Load implements [collection.Pages].
func (p *Pages) Load(tree string, n uint64, decode func([]byte) (collection.Page, error)) collection.Page {
	key := Key{tree, n}
	if page, found := p.cache[key]; found {
		return page
	}
	page, err := decode(p.Records[key])
	if err != nil {
		panic(fmt.Errorf("page %v: %w", key, err))
	}
	p.Reads++
	p.cache[key] = page
	return page
}

// Store implements [collection.Pages].
func (p *Pages) Store(tree string, n uint64, page collection.Page) {
	p.cache[Key{tree, n}] = page
	p.dirty[Key{tree, n}] = true
}

// Free implements [collection.Pages].
func (p *Pages) Free(tree string, n uint64) { p.Store(tree, n, nil) }

// Commit writes the changed pages to Records.
func (p *Pages) Commit() {
	for key := range p.dirty {
		if page := p.cache[key]; page != nil {
			p.Records[key] = page.Encode()
			p.Writes++
		} else {
			delete(p.Records, key)
		}
	}
	p.dirty = map[Key]bool{}
}

// Rollback drops the pages that were stored or freed since Commit from the cache.
func (p *Pages) Rollback() {
	for key := range p.dirty {
		delete(p.cache, key)
	}
	clear(p.dirty)
}

// Evict commits and empties the cache.
func (p *Pages) Evict() {
	p.Commit()
	clear(p.cache)
}

// Count returns the number of committed pages of a tree.
func (p *Pages) Count(tree string) (count int) {
	for key := range p.Records {
		if key.Tree == tree {
			count++
		}
	}
	return count
}
