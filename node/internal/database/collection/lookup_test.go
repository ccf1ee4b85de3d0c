package collection_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/collection/pagetest"
)

// randomMember returns one of about a thousand names. Some have equal hashes, and some need a page of their own.
func randomMember(random *rand.Rand) collection.Member {
	n := random.IntN(400)
	names := []string{fmt.Sprint("m", n), fmt.Sprint(n, "mm"), fmt.Sprint(strings.Repeat("m", 130+n%3), n/3)}
	names = append(names, []string{"", "\x00", "\x00\x00", "a", "\x00a"}[n%5])
	return collection.Member{
		Name:  []byte(names[random.IntN(len(names))]),
		Value: fmt.Append(nil, random.IntN(1000)),
		Score: float64(random.IntN(20)),
	}
}

// drawCollection returns a collection to which members were added, and from which some were removed.
func drawCollection(t *rapid.T, kinds ...collection.Type) (*collection.Paged, *pagetest.Pages, *rand.Rand) {
	random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
	pages := pagetest.New(rapid.IntRange(32, 400).Draw(t, "page size"))
	p := collection.NewPaged(rapid.SampledFrom(kinds).Draw(t, "type"), pages)
	change(p, random, rapid.SampledFrom([]int{0, 3, 40, 400}).Draw(t, "changes"))
	if rapid.Bool().Draw(t, "evicts") {
		pages.Evict()
	}
	return p, pages, random
}

func change(p *collection.Paged, random *rand.Rand, count int) {
	for range count {
		m := randomMember(random)
		if p.Type() == collection.Stream { // entries are appended in the order of their IDs
			p.Stream.LastID.Time += 1 + random.Uint64N(3)
			m.Name = p.Stream.LastID.Name()
		}
		p.Put(m)
		if p.Type() != collection.List && random.IntN(4) == 0 {
			p.Get(m.Name) // later changes must maintain the fingerprints
		}
		if random.IntN(4) == 0 {
			p.RemoveAt([]int{random.IntN(p.Len())})
		}
	}
}

func TestFinderEqualsAScanInAnyOrderOfNames(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, pages, random := drawCollection(t, collection.Hash, collection.Set, collection.SortedSet, collection.Stream)
		all := p.Slice(0, p.Len())
		other := collection.NewPaged(p.Type(), pages)
		change(other, random, rapid.SampledFrom([]int{20, 600}).Draw(t, "names"))
		var names [][]byte
		for _, m := range other.InNameOrder() {
			names = append(names, m.Name)
			for random.IntN(10) == 0 { // repeats a name, goes back or jumps ahead
				names = append(names, names[len(names)-1-random.IntN(min(3, len(names)))], randomMember(random).Name)
			}
		}
		finder := p.Finder()
		for _, name := range names {
			var want *collection.Member
			if at := slices.IndexFunc(all, func(m collection.Member) bool { return bytes.Equal(m.Name, name) }); at >= 0 {
				want = &all[at]
			}
			if got := finder.Get(name); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("%q: got %v, want %v", name, got, want)
			}
		}
	})
}

// countingPages counts all loads, including those of cached pages.
type countingPages struct {
	*pagetest.Pages
	loads int
}

func (p *countingPages) Load(tree string, n uint64, decode func([]byte) (collection.Page, error)) collection.Page {
	p.loads++
	return p.Pages.Load(tree, n, decode)
}

func TestFinderDescendsOncePerPageForNamesInOrder(t *testing.T) {
	const maxDepth = 2
	sorted, _ := filled(collection.SortedSet, 1000, 5000)
	set, stored := filled(collection.Set, 1000, 10_000)
	pages := &countingPages{Pages: stored}
	set.Use(pages)
	finder := set.Finder()
	for _, m := range sorted.InNameOrder() {
		if finder.Get(m.Name) == nil {
			t.Fatalf("%s is missing", m.Name)
		}
	}
	if pages.loads > maxDepth*len(stored.Records) {
		t.Errorf("the lookups took %d loads in %d pages", pages.loads, len(stored.Records))
	}
}
