package disk

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// After a kill at any time, replayed values must be readable, must count as waiting for their
// files, and must not replace later writes.
func TestReplayedValuesAreKnownBeforeTheyAreDirty(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		files, n, now := newMemFS(), 0, map[string]string{}
		keys := rapid.SampledFrom([]string{"a", "b", "c", "d"})
		s := mustOpen(t, tiny(files))
		live := func(steps int) {
			for range steps {
				n++
				key := keys.Draw(r, "key")
				switch rapid.SampledFrom([]string{"put", "put", "delete", "drop", "file", "checkpoint"}).Draw(r, "step") {
				case "put":
					now[key] = strings.Repeat("v", n)
					apply(t, s, put(key, n, now[key]))
				case "delete":
					delete(now, key)
					apply(t, s, tombstone(key, n))
				case "drop":
					if e, _ := s.index.Find(key); e.Meta.Deleted {
						drop(t, s, key, int(e.Meta.Version.Wall), true)
					}
				case "file":
					must(t, s.flushing.run(s.flush))
				case "checkpoint":
					must(t, s.checkpoints.run(s.checkpoint))
				}
			}
		}
		check := func(c *cache) {
			for key, want := range now {
				if got, err := s.getRecord(key, c); err != nil || string(got.Value) != want {
					r.Fatalf("get %s: got %q, %v, want %q", key, got.Value, err, want)
				}
			}
			if limit := tiny(nil).dirtyContentBytes; s.dirty.contentBytes > limit {
				r.Fatalf("%d bytes wait in memory for their files, want at most %d", s.dirty.contentBytes, limit)
			}
			if stats := s.Stats(); stats.DamageFound != 0 || s.Len() != len(now) {
				r.Fatalf("%d were found damaged, and there are %d, want none and %d", stats.DamageFound, s.Len(), len(now))
			}
		}
		again := func() {
			files = files.kill()
			s = mustOpen(t, tiny(files))
		}
		live(rapid.IntRange(0, 30).Draw(r, "before the kill"))
		check(&s.cache)
		again()
		check(&s.cache)
		records, size := s.dirty.totals()
		s.loadReplayed()
		if whole, all := s.dirty.totals(); records != whole || size != all {
			r.Fatalf("%d records of %d bytes seemed to wait for their files, and %d of %d do", records, size, whole, all)
		}
		again()
		live(rapid.IntRange(0, 5).Draw(r, "after it"))
		check(&s.cache)
		checkpointAll(t, s)
		check(new(cache))
	})
}

func TestReplayedValuesAreArchived(t *testing.T) {
	files := newMemFS()
	apply(t, mustOpen(t, tiny(files)), put("foo", 1, "value"))
	files = files.kill()
	path, err := mustOpen(t, tiny(files)).Archive(ArchiveOptions{Reason: "joined"})
	if err != nil {
		t.Fatal(err)
	}
	if node, _, _ := files.find(joinPath(path, keyPath("foo"))); node == nil || !strings.HasSuffix(string(node.data), "value") {
		t.Errorf("%s has no file of what only the journal had", path)
	}
}
