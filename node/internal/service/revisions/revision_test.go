package revisions

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

var longestVersion = version.Version{
	Timestamp: version.Timestamp{Wall: version.MaxWall, Logical: 1<<32 - 1},
	Dot:       version.Dot{Origin: 1<<64 - 1, Counter: 1<<64 - 1},
}

func TestRevisionNamesAreValidAndWithinTheRangeOfEachPrefix(t *testing.T) {
	for _, part := range []string{"a", "%C3%A9", "a/", "%00", "-/", ".b/"} {
		for length := 1; length+len(part) < replication.MaxKeyBytes; length++ {
			key := "k" + strings.Repeat("x", length%len(part)) + strings.Repeat(part, length/len(part)) + "z"
			name := revision{Key: key, version: longestVersion, isFound: true}.name()
			if stem, v, err := parseName(name); replication.ValidKey(name) != nil || stem != stemOf(key) || v != longestVersion {
				t.Fatalf("%s: got %s, %v, %v, %v", name, stem, v, err, replication.ValidKey(name))
			}
			if got := keyOfStem(stemOf(key)); got != key && (got != "" || len(key) <= replication.MaxHistoryStem) {
				t.Fatalf("%s: got the key %q", name, got)
			}
			for end := range key {
				if !strings.HasPrefix(name, replication.HistoryRange(key[:end])) {
					t.Fatalf("%s is outside the range of %s", name, key[:end])
				}
			}
		}
	}
}

func FuzzDecodeRevision(f *testing.F) {
	r := revision{
		Key: "config/a", Time: time.Unix(1, 2).UTC(), Author: "ci", ContentType: "text/plain",
		Replaced: link{toValue, textVersion{longestVersion}}, version: longestVersion, value: []byte("a\nb"),
	}
	stored := r.encode(replication.LevelDefault)
	if got, err := decodeRevision(replication.Record{Key: stored.Key, Value: stored.Value}); !reflect.DeepEqual(got, r) {
		f.Fatalf("got %+v, %v, want %+v", got, err, r)
	}
	f.Add(stored.Key, stored.Value)
	f.Add("1.0.1.1", []byte("{}"))
	f.Fuzz(func(t *testing.T, name string, value []byte) {
		r, err := decodeRevision(replication.Record{Key: name, Value: value})
		if err == nil && r.name() != name || err != nil && !errors.Is(err, replication.ErrDamaged) {
			t.Errorf("got %+v, %v", r, err)
		}
	})
}
