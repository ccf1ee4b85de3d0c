package collection_test

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/database/collection"
)

func verify(p *collection.Paged) (err error) {
	defer func() { err, _ = recover().(error) }()
	p.Verify()
	return nil
}

func TestVerifyAcceptsEveryEditedCollection(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		kinds := []collection.Type{collection.List, collection.Hash, collection.Set, collection.SortedSet}
		kind := rapid.SampledFrom(kinds).Draw(t, "kind")
		p, pages := filled(kind, 64, rapid.IntRange(0, 150).Draw(t, "members"))
		for range rapid.IntRange(0, 40).Draw(t, "edits") {
			if from := rapid.IntRange(-p.Len()-1, p.Len()-1).Draw(t, "from"); from >= 0 {
				p.RemoveRange(from, rapid.IntRange(from, p.Len()).Draw(t, "to"))
				continue
			}
			name := fmt.Appendf(nil, "%0*d", rapid.IntRange(1, 120).Draw(t, "length"), rapid.IntRange(0, 99).Draw(t, "name"))
			p.Put(collection.Member{Name: name, Score: float64(rapid.IntRange(0, 9).Draw(t, "score"))})
		}
		pages.Evict()
		stored, err := collection.Open(kind, p.Encode(), pages)
		if err != nil {
			t.Fatal(err)
		}
		pages.Reads = 0
		if err := verify(stored); err != nil {
			t.Fatal(err)
		}
		if want := pages.Count(collection.TreeOf(p.ContentType(), p.Encode())); pages.Reads != want {
			t.Fatalf("Verify read %d of %d pages", pages.Reads, want)
		}
	})
}

func TestVerifyFindsEachStalePage(t *testing.T) {
	for name, row := range map[string]struct {
		kind collection.Type
		edit func(*collection.Paged)
	}{
		"a push":         {collection.List, func(p *collection.Paged) { p.Insert(50, numbered(1000)) }},
		"a longer value": {collection.List, func(p *collection.Paged) { p.Replace(50, numbered(1000)) }},
		"a removal":      {collection.Set, func(p *collection.Paged) { p.RemoveAt([]int{50}) }},
		"a new score": {collection.SortedSet, func(p *collection.Paged) {
			p.Put(collection.Member{Name: numbered(3).Name, Score: 4})
		}},
	} {
		p, pages := filled(row.kind, 400, 100)
		before := maps.Clone(pages.Records)
		row.edit(p)
		pages.Evict()
		stale := 0
		for key, old := range before {
			current := pages.Records[key]
			if current == nil || string(current) == string(old) {
				continue
			}
			stale++
			pages.Records[key] = old
			if err := verify(p); !errors.Is(err, collection.ErrInconsistent) {
				t.Errorf("%s: got %v for the stale page %d", name, err, key.Number)
			}
			pages.Records[key] = current
			pages.Evict()
		}
		if stale == 0 {
			t.Errorf("%s changed no page", name)
		}
	}
}
