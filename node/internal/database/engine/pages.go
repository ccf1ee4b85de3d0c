package engine

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// maxOwnerBytes is how much of its first key the name of a tree repeats. Quotas count the pages for the
// scopes that contain that key.
const maxOwnerBytes = 200

// pages implements collection.Pages for the value of one key. Cached values keep it, so it refers to the cache
// instead of a transaction, which would keep its whole round in memory.
type pages struct {
	cache *cache
	owner string
}

// Pages returns the storage for a large collection under key.
func (tx *Tx) Pages(key string) collection.Pages { return pages{tx.round.cache, key} }

// NewTree implements collection.Pages.
func (p pages) NewTree() string {
	owner := p.owner[:min(len(p.owner), maxOwnerBytes)]
	if escape := strings.LastIndexByte(owner, '%'); escape >= 0 && escape+len("%00") > len(owner) {
		owner = owner[:escape]
	}
	tree := fmt.Sprintf("%s%s~%016x.", replication.PagePrefix, owner, rand.Uint64())
	p.cache.tx.round.pass.trees = append(p.cache.tx.round.pass.trees, tree)
	return tree
}

// Load implements collection.Pages.
func (p pages) Load(tree string, n uint64, decode func([]byte) (collection.Page, error)) collection.Page {
	it := p.cache.tx.load(head.PageKey(tree, n))
	if it.Decoded != nil {
		return it.Decoded
	}
	if it.isUnreadable {
		p.cache.tx.Abort(errUnreadableKey(it.key))
	}
	var page collection.Page
	err := replication.ErrNotFound
	if it.Exists {
		page, err = decode(it.Bytes)
	}
	if err != nil {
		p.cache.tx.Abort(errBrokenCollection(dbnumber.Of(p.owner), fmt.Errorf("page %d: %w", n, err)))
	}
	it.Decoded = page
	return page
}

func errBrokenCollection(number int, cause error) error {
	return errkind.Errorf(replication.ErrDamaged,
		"The collection is corrupt (%v). Nothing was written. Delete the key, or restore the database. "+
			"To find all affected keys, run: snakes db check %d", cause, number)
}

// Store implements collection.Pages.
func (p pages) Store(tree string, n uint64, page collection.Page) {
	p.cache.tx.overwrite(head.PageKey(tree, n), Value{Exists: true, ContentType: head.BinaryType, Decoded: page})
}

// Free implements collection.Pages.
func (p pages) Free(tree string, n uint64) { p.cache.tx.overwrite(head.PageKey(tree, n), Value{}) }

// markGarbage adds a garbage marker for each tree that the round has left without a key. The dirty values
// must have been encoded.
func (r *round) markGarbage() {
	unused := make(map[string]bool)
	for _, tree := range r.pass.trees {
		unused[tree] = true
	}
	for _, it := range r.pass.dirty {
		if it.tree != "" {
			unused[it.tree] = true
		}
	}
	for _, it := range r.pass.dirty {
		it.tree = collection.TreeOf(it.ContentType, it.Bytes)
		delete(unused, it.tree)
	}
	if len(unused) == 0 {
		return
	}
	tx := r.begin(&Transaction{isInternal: true})
	for tree := range unused {
		key := fmt.Sprintf("%s%s%016x", head.GarbagePrefix, r.prefix, rand.Uint64())
		tx.overwrite(key, Value{Exists: true, ContentType: head.BinaryType, Bytes: []byte(tree)})
	}
	tx.finish()
}
