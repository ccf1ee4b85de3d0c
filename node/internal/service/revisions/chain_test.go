package revisions

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/replication/version"
)

func TestResolve(t *testing.T) {
	// plain and update return the versions of a plain write and of an update in the given second.
	at := func(second int64) version.Version {
		return version.Version{Timestamp: version.Timestamp{Wall: second * 1e9}, Dot: version.Dot{Origin: 1, Counter: 1}}
	}
	plain := func(second int64) version.Version { return at(second).AsRoot(version.Timestamp{}) }
	update := func(second int64) version.Version { return at(second).AsBallot().DerivedFrom(plain(1)) }
	derived := func(second int64) version.Version {
		v := plain(second)
		v.Timestamp = v.Next()
		return v
	}
	replacing := func(kind linkKind, v version.Version) revision { return revision{Replaced: link{kind, textVersion{v}}} }
	found := func(v version.Version, value string) revision {
		return revision{version: v, value: []byte(value), isFound: true}
	}
	none := revision{}
	value := revision{version: plain(10), value: []byte("a")}
	deleted := revision{version: plain(10), Deleted: true}
	erased := revision{version: plain(10), Erased: true}

	// Each row asks for second 20.
	for name, test := range map[string]struct {
		before, after revision
		horizon       int64
		want          finding
	}{
		"replaced value":                     {value, replacing(toValue, plain(10)), 0, hadValue},
		"value from before the horizon":      {value, replacing(toValue, plain(10)), 30, hadValue},
		"replaced delete":                    {deleted, replacing(toTombstone, plain(10)), 30, wasAbsent},
		"erased value":                       {erased, replacing(toValue, plain(10)), 0, notCovered},
		"concurrent overwrites":              {value, replacing(toValue, plain(5)), 0, hadValue},
		"concurrent creations":               {value, replacing(toNothing, version.Version{}), 0, hadValue},
		"first revision":                     {none, replacing(toNothing, version.Version{}), 0, wasAbsent},
		"first revision, before the horizon": {none, replacing(toNothing, version.Version{}), 30, notCovered},
		"purged delete":                      {deleted, replacing(toNothing, plain(10)), 0, wasAbsent},
		"purged delete, before the horizon":  {deleted, replacing(toNothing, plain(10)), 30, notCovered},
		"trimmed value":                      {none, replacing(toValue, plain(10)), 0, notCovered},
		"trimmed and purged delete":          {none, replacing(toNothing, plain(25)), 0, notCovered},
		"unrecorded value":                   {value, replacing(toValue, plain(25)), 0, notCovered},
		"unrecorded earlier delete":          {value, replacing(toTombstone, plain(15)), 0, wasAbsent},
		"unrecorded later delete":            {value, replacing(toTombstone, plain(25)), 0, notCovered},
		"unrecorded and purged delete":       {value, replacing(toNothing, plain(10)), 0, notCovered},
		"eviction at an unknown time":        {value, replacing(toTombstone, derived(10)), 0, notCovered},
		"unknown predecessor":                {value, revision{version: update(25), value: []byte("a")}, 0, notCovered},
		"found first revision":               {none, found(update(25), ""), 0, notCovered},
		"counter":                            {value, found(update(25), "b"), 0, notCovered},
		"new version of the same value":      {value, found(update(25), "a"), 0, hadValue},
		"unrecorded put of the same value":   {value, found(plain(25), "a"), 0, notCovered},
	} {
		if got := resolve(test.before, test.after, time.Unix(20, 0), time.Unix(test.horizon, 0)); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}
