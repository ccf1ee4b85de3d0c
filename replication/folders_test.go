package replication_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication"
)

// Each folder and each key is listed once, wherever the pages end.
func TestListFoldersFindsEachFolderOnce(t *testing.T) {
	part := rapid.SampledFrom([]string{"a", "b", "~", "a~", "0", "a-b", "-a"})
	inBubble := bubble(t, func(t *testing.T, in *rapid.T) string {
		cl := newCluster(t, "abc", setup{})
		defer cl.close()
		keys := make(map[string]bool)
		for range rapid.IntRange(0, 300).Draw(in, "keys") {
			key := strings.Join(rapid.SliceOfN(part, 1, 4).Draw(in, "parts"), "/")
			deleted := rapid.Bool().Draw(in, "deleted")
			r := record(key, "v", at(len(keys)+1))
			if r.Deleted = deleted; deleted {
				r = tombstone(key, r.Version)
			}
			if _, known := keys[key]; known {
				continue
			}
			keys[key] = !deleted
			cl.put(t, rapid.SampledFrom([]string{"a", "b", "c"}).Draw(in, "node"), r)
		}
		prefix := rapid.SampledFrom([]string{"", "a", "a/", "b/a", "~/"}).Draw(in, "prefix")
		delimiter := rapid.SampledFrom([]string{"/", "-", "~/", "/,-", "-,/", "a~/,~"}).Draw(in, "delimiter")
		var want []string
		for key, live := range keys {
			if rest, found := strings.CutPrefix(key, prefix); found && live {
				for end := range len(rest) + 1 {
					if slices.ContainsFunc(strings.Split(delimiter, ","), func(d string) bool { return strings.HasSuffix(rest[:end], d) }) {
						key = "folder " + prefix + rest[:end]
						break
					}
				}
				want = append(want, key)
			}
		}
		slices.Sort(want)
		want = slices.Compact(want)
		span := replication.Span{Prefix: prefix, Limit: rapid.IntRange(1, 20).Draw(in, "limit")}
		var got []string
		for {
			page, _, err := cl["a"].ListFolders(context.Background(), span, delimiter, replication.LevelAll, false)
			if err != nil {
				return err.Error()
			}
			if len(page.Keys)+len(page.Folders) > span.Limit || !slices.IsSorted(page.Folders) {
				return fmt.Sprintf("got %+v, with limit %d", page, span.Limit)
			}
			for _, e := range page.Keys {
				got = append(got, e.Key)
			}
			for _, folder := range page.Folders {
				got = append(got, "folder "+folder)
			}
			if span.After = page.Next; page.Next == "" {
				slices.Sort(got)
				return cmp.Diff(want, got)
			}
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		if diff := inBubble(t); diff != "" {
			t.Fatalf("keys and folders (-want +got):\n%s", diff)
		}
	})
}

// A page may end at a deleted key. If that key has the name of a folder, the next page must not take the
// folder for listed.
func TestDeletedKeyHidesNoFolderOfTheSameName(t *testing.T) {
	const scanned = 2 + 15*128 // deleted keys after which a list with limit 1 ends
	for name, c := range map[string]struct {
		deleted   int
		live      []string
		want      []string
		wantPages int // at least
	}{
		"after a full page":          {1, []string{"0", "0001:x"}, []string{"0", "0001:"}, 2},
		"after many deleted keys":    {scanned, []string{fmt.Sprintf("%04d:x", scanned)}, []string{fmt.Sprintf("%04d:", scanned)}, 1},
		"in a long run of such keys": {4 * scanned, []string{"z:x"}, []string{"z:"}, 2},
	} {
		runInCluster(t, name, "a", setup{}, func(t *testing.T, cl cluster) {
			for i := 1; i <= c.deleted; i++ {
				cl.put(t, "a", tombstone(fmt.Sprintf("%04d:", i), at(i)))
			}
			for i, key := range c.live {
				cl.put(t, "a", record(key, "v", at(c.deleted+1+i)))
			}
			var got []string
			pages := 0
			for span := (replication.Span{Limit: 1}); pages == 0 || span.After != ""; pages++ {
				page, _, err := cl["a"].ListFolders(t.Context(), span, ":", replication.LevelAll, false)
				if err != nil || pages > 10 {
					t.Fatalf("page %d: got %+v, %v", pages, page, err)
				}
				for _, e := range page.Keys {
					got = append(got, e.Key)
				}
				got, span.After = append(got, page.Folders...), page.Next
			}
			if !slices.Equal(got, c.want) || pages < c.wantPages {
				t.Errorf("got %q in %d pages, want %q in at least %d", got, pages, c.want, c.wantPages)
			}
		})
	}
}

// The number of requests does not depend on the number of keys in a folder.
func TestListFoldersCostIsIndependentOfFolderSize(t *testing.T) {
	asked := make(map[int]int)
	for _, below := range []int{500, 1500} {
		inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
			for folder := range 10 {
				for i := range below {
					for id := range cl {
						cl.put(t, id, record(fmt.Sprintf("%d%c%04d", folder, "/:"[folder%2], i), "v", at(1)))
					}
				}
			}
			page, _, err := cl["a"].ListFolders(t.Context(), replication.Span{Limit: 100}, "/,:", replication.LevelDefault, false)
			if err != nil || len(page.Folders) != 10 || page.Next != "" {
				t.Fatalf("got %+v, %v", page, err)
			}
			asked[below] = len(cl["a"].peers.calls.all())
		})
	}
	if asked[500] != asked[1500] {
		t.Errorf("peers were asked %d times above 500 keys each, and %d times above 1500", asked[500], asked[1500])
	}
}
