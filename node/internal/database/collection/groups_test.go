package collection_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/collection/pagetest"
)

// jsonOf joins the parts of the JSON of a collection.
func jsonOf(p *collection.Paged, partBytes int) (out []byte) {
	for from := 0; from > 0 || out == nil; {
		out, from = p.AppendJSON(out, from, len(out)+partBytes)
	}
	return out
}

func idOf(i int) collection.ID { return collection.ID{Time: uint64(i)} }

func streamOf(pages *pagetest.Pages, length int) *collection.Paged {
	p := collection.NewPaged(collection.Stream, pages)
	for i := 1; i <= length; i++ {
		p.Put(collection.NewEntry(idOf(i), [][]byte{[]byte("field"), []byte("value")}))
	}
	p.Stream = collection.StreamState{LastID: idOf(length), Added: uint64(length)}
	return p
}

func reopen(t rapid.TB, p *collection.Paged, pages *pagetest.Pages) *collection.Paged {
	pages.Evict()
	p, err := collection.Open(collection.Stream, p.Encode(), pages)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestGroupsAgreeWithAModel(t *testing.T) {
	names := rapid.SampledFrom([]string{"", "a", "ab", "\x00", "\xff", strings.Repeat("long", 30)})
	rapid.Check(t, func(t *rapid.T) {
		pages := pagetest.New(96)
		p := streamOf(pages, 200)
		model := make(map[string]map[int]string) // the consumer of each pending entry of each group
		for range 40 {
			name := names.Draw(t, "group")
			g := p.Group([]byte(name))
			if g == nil {
				g = p.CreateGroup([]byte(name), idOf(0), collection.Unknown)
				model[name] = make(map[int]string)
			}
			owner := names.Draw(t, "consumer")
			c := g.Consumer([]byte(owner))
			if c == nil {
				c = g.CreateConsumer([]byte(owner), 1)
			}
			first := rapid.IntRange(0, 30).Draw(t, "first")
			switch rapid.IntRange(0, 11).Draw(t, "operation") {
			case 0:
				g.Destroy()
				delete(model, name)
			case 1:
				g.DeleteConsumer(c)
				maps.DeleteFunc(model[name], func(_ int, other string) bool { return other == owner })
			case 2, 3:
				for i := first; i < first+5; i++ {
					if _, want := model[name][i]; g.Acknowledge(idOf(i)) != want {
						t.Fatalf("acknowledging %d did not return %t", i, want)
					}
					delete(model[name], i)
				}
			case 4:
				p = p.Copy(pages)
			case 5:
				p.RemoveRange(0, p.Len())
			case 6:
				var err error
				if p, err = collection.DecodeStream(jsonOf(p, 10*first), pages); err != nil {
					t.Fatal(err)
				}
			default:
				for i := first; i < first+10; i++ {
					g.Assign(idOf(i), c, 5, 1)
					model[name][i] = owner
				}
			}
			p = reopen(t, p, pages)
		}
		p.Verify()
		compareGroups(t, p, model)
	})
}

func compareGroups(t *rapid.T, p *collection.Paged, model map[string]map[int]string) {
	var names []string
	for g := range p.Groups() {
		names = append(names, string(g.Name))
		got := make(map[int]string)
		counted := 0
		for c := range g.Consumers() {
			counted += g.PendingCount(c)
			for e := range g.PendingFrom(c, idOf(0)) {
				got[int(e.ID.Time)] = string(e.Consumer)
			}
		}
		if want := model[string(g.Name)]; !maps.Equal(got, want) || counted != len(want) || g.PendingCount(nil) != counted {
			t.Fatalf("group %q: got %v with counts %d and %d, want %v", g.Name, got, counted, g.PendingCount(nil), want)
		}
	}
	if want := slices.Sorted(maps.Keys(model)); !slices.Equal(names, want) || p.GroupCount() != len(want) {
		t.Fatalf("got the groups %q, want %q", names, want)
	}
}

func TestChangingAPendingEntryTouchesFewPages(t *testing.T) {
	const pending = 50_000
	pages := pagetest.New(3700)
	p := streamOf(pages, 10)
	g := p.CreateGroup([]byte("g"), idOf(0), 0)
	var consumers []*collection.Consumer
	for i := range 1000 {
		consumers = append(consumers, g.CreateConsumer(fmt.Append(nil, "consumer", i), 1))
	}
	for i := range pending {
		g.Assign(idOf(i), consumers[i%len(consumers)], 1, 1)
	}
	for name, change := range map[string]func(*collection.Group){
		"deliver":     func(g *collection.Group) { g.Assign(idOf(pending), g.Consumer([]byte("consumer500")), 2, 1) },
		"claim":       func(g *collection.Group) { g.Assign(idOf(7777), g.Consumer([]byte("consumer3")), 2, 2) },
		"acknowledge": func(g *collection.Group) { g.Acknowledge(idOf(33_333)) },
		"count":       func(g *collection.Group) { g.PendingCount(nil) },
	} {
		p = reopen(t, p, pages)
		pages.Reads = 0
		pages.Writes = 0
		change(p.Group([]byte("g")))
		pages.Commit()
		if pages.Reads > 10 || pages.Writes > 8 {
			t.Errorf("%s read %d and wrote %d of %d pages", name, pages.Reads, pages.Writes, len(pages.Records))
		}
	}
}

// Release 1.4.0 accepts only the format 1.
func TestOnlyAStreamWithGroupsHasTheNewFormat(t *testing.T) {
	p := streamOf(pagetest.New(3700), 3)
	before := p.Encode()
	g := p.CreateGroup([]byte("g"), idOf(0), 0)
	g.Assign(idOf(1), g.CreateConsumer([]byte("c"), 1), 1, 1)
	if !bytes.HasPrefix(before, []byte("\n\x01")) || !bytes.HasPrefix(p.Encode(), []byte("\n\x02")) {
		t.Errorf("got %q without a group and %q with one", before, p.Encode())
	}
	g.Destroy()
	if after := p.Encode(); !bytes.Equal(after, before) {
		t.Errorf("got %q after the last group was destroyed, want %q", after, before)
	}
}

func TestInvalidGroupRowsAreRejected(t *testing.T) {
	const group = `["group","g","0-0",0],`
	for _, rows := range []string{
		`[]`, `["group"]`, `["other","g"]`, `["group","g","x",0]`, `["group","g","0-0",-2]`, group + `["group","g","1-0",0]`,
		`["consumer","g","c",1,1]`, group + `["consumer","g","c",-1,1]`, group + `["pending","g","c","1-0",1,1]`,
	} {
		_, err := collection.DecodeStream([]byte(`{"groups":[`+rows+`]}`), pagetest.New(64))
		if err == nil || !strings.Contains(err.Error(), "of the consumer groups is invalid") {
			t.Errorf("%s: got %v", rows, err)
		}
	}
}
