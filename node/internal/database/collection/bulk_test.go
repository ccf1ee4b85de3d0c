package collection_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/collection/pagetest"
)

// describe returns all that a client can learn about a collection.
func describe(p *collection.Paged) string {
	text := fmt.Appendln(nil, p.Len(), p.Bytes())
	for at, m := range p.Walk(0, p.Len(), false) {
		if p.Type() != collection.List {
			at = p.Find(m.Name)
			m = *p.Get(m.Name)
		}
		text = fmt.Appendf(text, "%d %q %q %v\n", at, m.Name, m.Value, m.Score)
	}
	return string(text)
}

// reopened returns a collection as it is after a restart.
func reopened(t *rapid.T, p *collection.Paged, pages *pagetest.Pages) *collection.Paged {
	pages.Evict()
	p, err := collection.Open(p.Type(), p.Encode(), pages)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestBuildingAWholeTreeEqualsInsertingEachMember(t *testing.T) {
	for name, build := range map[string]func(*collection.Paged, collection.Pages) *collection.Paged{
		"Copy": (*collection.Paged).Copy,
		"PagedOf": func(p *collection.Paged, pages collection.Pages) *collection.Paged {
			list := p.Slice(0, p.Len())
			for i := 0; i < len(list) && p.Type() != collection.SortedSet; i++ {
				list[i].Score = float64(i)
				if j := i / 2; p.Type() != collection.List {
					list[i], list[j] = list[j], list[i]
				}
			}
			return collection.PagedOf(p.Type(), pages, list)
		},
	} {
		t.Run(name, rapid.MakeCheck(func(t *rapid.T) {
			kinds := []collection.Type{collection.Hash, collection.Set, collection.SortedSet, collection.List}
			if name == "Copy" {
				kinds = append(kinds, collection.Stream)
			}
			source, pages, random := drawCollection(t, kinds...)
			newModel := func() *collection.Paged {
				model := collection.NewPaged(source.Type(), pagetest.New(1<<20))
				model.Stream = source.Stream
				model.Put(source.Slice(0, source.Len())...)
				return model
			}
			trees := []*collection.Paged{build(source, pages), source}
			models := []*collection.Paged{newModel(), newModel()}
			changes := rapid.SampledFrom([]int{0, 30}).Draw(t, "later changes")
			for i := range trees { // neither may affect the other
				seed := random.Uint64()
				change(trees[i], rand.New(rand.NewPCG(seed, 0)), changes)
				change(models[i], rand.New(rand.NewPCG(seed, 0)), changes)
			}
			for i := range trees {
				if got, want := describe(trees[i]), describe(models[i]); got != want {
					t.Fatalf("collection %d: got\n%s\nwant\n%s", i, got, want)
				}
			}
			for i := range trees {
				if got, want := describe(reopened(t, trees[i], pages)), describe(models[i]); got != want {
					t.Fatalf("collection %d after a restart: got\n%s\nwant\n%s", i, got, want)
				}
			}
		}))
	}
}

func TestACopyHasFullPages(t *testing.T) {
	const pageSize, header = 200, 8
	source, _ := filled(collection.SortedSet, pageSize, 5000)
	pages := pagetest.New(pageSize)
	p := source.Copy(pages)
	pages.Commit()
	for key, record := range pages.Records {
		if len(record) > pageSize+header {
			t.Errorf("page %v has %d bytes", key, len(record))
		}
	}
	if least := int(p.Bytes()) / pageSize; len(pages.Records) > least*13/10 || len(p.Encode()) > pageSize {
		t.Errorf("got %d pages and a root of %d bytes, want about %d pages", len(pages.Records), len(p.Encode()), least)
	}
}
