package collection_test

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/collection/pagetest"
)

func numbered(i int) collection.Member {
	return collection.Member{Name: fmt.Append(nil, "member", i), Score: float64(i % 7)}
}

func filled(kind collection.Type, pageSize, count int) (*collection.Paged, *pagetest.Pages) {
	pages := pagetest.New(pageSize)
	p := collection.NewPaged(kind, pages)
	for i := range count {
		p.Put(numbered(i))
	}
	pages.Evict()
	pages.Reads = 0
	pages.Writes = 0
	return p, pages
}

func TestAQueueWritesOnePagePerChangeAndReusesPages(t *testing.T) {
	const changes = 10_000
	p, pages := filled(collection.List, 400, 50_000)
	before := maps.Clone(pages.Records)
	for i := range changes / 2 {
		p.Insert(0, numbered(i))
		pages.Commit()
		p.RemoveRange(p.Len()-1, p.Len())
		pages.Commit()
	}
	if pages.Writes > changes*11/10 {
		t.Errorf("%d changes wrote %d pages", changes, pages.Writes)
	}
	maps.DeleteFunc(pages.Records, func(key pagetest.Key, _ []byte) bool { return before[key] != nil })
	if len(pages.Records) > 5 {
		t.Errorf("the queue used %d new page numbers", len(pages.Records))
	}
}

func TestRemovingMostMembersTouchesFewPages(t *testing.T) {
	for name, remove := range map[string]func(*collection.Paged){
		"Keep":        func(p *collection.Paged) { p.Keep(5000, 5020) },
		"RemoveRange": func(p *collection.Paged) { p.RemoveRange(10, 9990) },
	} {
		p, pages := filled(collection.SortedSet, 400, 10_000)
		remove(p)
		pages.Commit()
		if p.Len() != 20 || pages.Reads+pages.Writes > 20 {
			t.Errorf("%s left %d members with %d reads and %d writes", name, p.Len(), pages.Reads, pages.Writes)
		}
	}
}

func TestSparsePagesAreMerged(t *testing.T) {
	p, pages := filled(collection.Set, 400, 5000)
	before := len(pages.Records)
	for i := range 5000 {
		if i%10 != 0 {
			p.RemoveAt([]int{p.Find(numbered(i).Name)})
		}
	}
	pages.Commit()
	if len(pages.Records) > before/3 {
		t.Errorf("a tenth of the members take %d of %d pages", len(pages.Records), before)
	}
}

func TestLargeMembersDoNotShareRecords(t *testing.T) {
	const size = 10_000
	p, pages := filled(collection.SortedSet, 400, 0)
	for i := range 200 {
		p.Put(collection.Member{Name: fmt.Append(bytes.Repeat([]byte("x"), size), i)})
		if root := p.Encode(); len(root) > 400 {
			t.Fatalf("the root of %d members has %d bytes", p.Len(), len(root))
		}
	}
	pages.Commit()
	for key, record := range pages.Records {
		if len(record) > size+20 {
			t.Fatalf("page %v has %d bytes", key, len(record))
		}
	}
}

func TestScanReturnsLastingMembersOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, _ := filled(collection.SortedSet, 64, 100)
		// These two names have the same cursor.
		lasting := []collection.Member{{Name: []byte("a")}, {Name: []byte("\x00a")}}
		for i := range 50 {
			lasting = append(lasting, numbered(2*i))
		}
		p.Put(lasting...)
		seen := map[string]int{}
		count := rapid.IntRange(1, 9).Draw(t, "count")
		for cursor, more := uint64(0), true; more; more = cursor != 0 {
			var list []collection.Member
			if list, cursor = p.Scan(cursor, count); len(list) > count+1 {
				t.Fatalf("got %d members, want about %d", len(list), count)
			}
			for _, m := range list {
				seen[string(m.Name)]++
			}
			other := numbered(2*rapid.IntRange(0, 100).Draw(t, "other") + 1)
			if at := p.Find(other.Name); at >= 0 {
				p.RemoveAt([]int{at})
			} else {
				p.Put(other)
			}
		}
		for _, m := range lasting {
			if n := seen[string(m.Name)]; n != 1 {
				t.Fatalf("%q was returned %d times", m.Name, n)
			}
		}
	})
}

func TestAPageThatRefersToItselfIsDetected(t *testing.T) {
	pages := pagetest.New(64)
	const inner = "\x01\x00" + "\x00\x01\x00\x00\x00" // one child, which is page 0 with one member
	pages.Records[pagetest.Key{Tree: "t"}] = []byte("\x01\x01" + inner)
	p, err := collection.Open(collection.List, []byte("t\n\x01\x01\x00\x00\x02"+inner), pages)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if got := fmt.Sprint(recover()); !strings.HasSuffix(got, "page 0 of the collection t does not match its parent") {
			t.Errorf("got the panic %q", got)
		}
	}()
	p.Slice(0, 1)
}

// Later releases must find the members in these records, which depends on the hash function too.
func TestThePagedFormatIsStable(t *testing.T) {
	const root = "tree1\n\x01\x04\x00" +
		"+\x01\x02\x01\x02\x03\x00\x00\x00\x03\x01\x00\xc0\x10\x00" +
		"+\x01\x02\x01\x00\x03\x00\x00\x00\x01\x01\x00\xc2\xfc\xde\x80\xf5\xd4\xdc\x19\x00"
	leaves := []string{
		"\x01\x00\x03\amember0\x00\x00\amember1\x00\xbf\xe0\x03\amember2\x00@",
		"\x01\x00\x01\amember3\x00\xc0\x10",
	}
	pages := pagetest.New(32)
	for n := range uint64(4) {
		pages.Records[pagetest.Key{Tree: "tree1", Number: n}] = []byte(leaves[n%2])
	}
	p, err := collection.Open(collection.SortedSet, []byte(root), pages)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 4 {
		if name := numbered(i).Name; p.Find(name) != i || p.Get(name).Score != float64(i) {
			t.Errorf("%s is %v at position %d", name, p.Get(name), p.Find(name))
		}
	}
}

func FuzzOpen(f *testing.F) {
	for _, count := range []int{2, 100} {
		p, _ := filled(collection.SortedSet, 64, count)
		f.Add(p.Encode())
	}
	f.Fuzz(func(t *testing.T, root []byte) {
		p, err := collection.Open(collection.SortedSet, root, nil)
		if err != nil {
			return
		}
		again, err := collection.Open(collection.SortedSet, p.Encode(), nil)
		if err != nil || again.Len() != p.Len() || !bytes.Equal(again.Encode(), p.Encode()) {
			t.Fatalf("%q changes when it is encoded again: %v", root, err)
		}
	})
}

func TestThePartsOfTheJSONFormTheWhole(t *testing.T) {
	for kind := collection.Hash; kind <= collection.List; kind++ {
		p, _ := filled(kind, 64, 50)
		var got []byte
		for from := 0; from > 0 || got == nil; {
			got, from = p.AppendJSON(got, from, len(got)+30)
		}
		if want := collection.Encode(kind, p.Slice(0, 50)); !bytes.Equal(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzDecodeStream(f *testing.F) {
	f.Add(`{"last_id":"9-1","max_deleted_id":"2-0","entries_added":7,"entries":[["1-0","a","base64:/w=="],[3,"b",1]]}`)
	f.Add(`{}`)
	f.Add(`{"groups":[["group","g","1-0",-1],["consumer","g","c",5,-1],["pending","g","c","1-0",4,2]]}`)
	f.Fuzz(func(t *testing.T, text string) {
		p, err := collection.DecodeStream([]byte(text), pagetest.New(64))
		if err != nil {
			return
		}
		encoded, _ := p.AppendJSON(nil, 0, 1<<30)
		again, err := collection.DecodeStream(encoded, pagetest.New(64))
		if err != nil || !bytes.Equal(jsonOf(again, 1<<30), encoded) {
			t.Fatalf("%s changes when it is decoded again: %v", encoded, err)
		}
	})
}
