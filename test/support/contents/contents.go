package contents

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/histories"
)

// EndpointOf returns an endpoint for n with persistent connections. The caller must close the idle
// connections afterwards.
func EndpointOf(n *cluster.Node) history.Endpoint {
	return history.Endpoint{URL: "http://" + n.Addr(), HTTP: n.NewClient(), Redis: &history.Pool{}}
}

// Scan returns all keys of the nodes. It returns an error unless all nodes have the same keys and
// versions, and each node's digest matches its keys.
func Scan(nodes []history.Endpoint) (map[string]histories.Found, error) {
	var all map[string]histories.Found
	for i, n := range nodes {
		has, err := listKeys(n)
		if err != nil {
			return nil, err
		}
		var d cluster.Digest
		if err := getJSON(n, "/-/digest", &d); err != nil {
			return nil, err
		}
		want := digestOf(has)
		if d.Digest != want && d.Keys == len(has) && (hasConflicts(n) || hasDatabases(n)) {
			want = d.Digest // conflicting values and the heads of databases are part of the digest, but not of lists
		}
		if d.Digest != want { // a cluster that has run an earlier release has an internal record
			if want, err = digestWithInternalKeys(n, has); err != nil {
				return nil, err
			}
		}
		if d.Digest != want || d.Keys != len(has) {
			return nil, fmt.Errorf("%s reports digest %s of %d keys, but its listing has digest %s of %d keys",
				n.URL, d.Digest, d.Keys, want, len(has))
		}
		if i == 0 {
			all = has
		} else if !maps.EqualFunc(all, has, func(a, b histories.Found) bool { return a.Version == b.Version }) {
			return nil, fmt.Errorf("%s has other keys or versions than %s, with the same digest", n.URL, nodes[0].URL)
		}
	}
	return all, nil
}

func digestOf(has map[string]histories.Found) string {
	var sum uint64
	for key, f := range has {
		sum ^= replication.DigestOf(key, f.Version)
	}
	return fmt.Sprintf("%016x", sum)
}

// digestWithInternalKeys returns the digest of listed keys and a node's internal ones, which only a backup shows.
func digestWithInternalKeys(e history.Endpoint, listed map[string]histories.Found) (string, error) {
	a := e.Request(http.MethodGet, "/-/backup?r=1", "", nil)
	if a.Err != nil || a.Status != http.StatusOK {
		return "", fmt.Errorf("backup of %s: status %d %.200q: %w", e.URL, a.Status, a.Body, a.Err)
	}
	all := maps.Clone(listed)
	reader, err := backup.NewReader(strings.NewReader(a.Body))
	for err == nil {
		var r replication.Record
		if r, err = reader.Next(); err == nil && !r.Deleted && replication.IsInternalKey(r.Key) {
			all[r.Key] = histories.Found{Version: r.Version}
		}
	}
	if err != io.EOF {
		return "", fmt.Errorf("backup of %s: %w", e.URL, err)
	}
	return digestOf(all), nil
}

// hasConflicts reports whether a node has conflicting values.
func hasConflicts(e history.Endpoint) bool {
	a := e.Request(http.MethodGet, "/-/conflicts?limit=1", "", nil)
	return a.Err == nil && a.Status == http.StatusOK && strings.Contains(a.Body, `"lost":`)
}

// hasDatabases reports whether a node has a database.
func hasDatabases(e history.Endpoint) bool {
	var members client.Members
	return getJSON(e, "/-/members", &members) == nil && len(members.AtomicDatabases) > 0
}

func getJSON(e history.Endpoint, path string, into any) error {
	a := e.Request(http.MethodGet, path, "", nil)
	if a.Err != nil || a.Status != http.StatusOK {
		return fmt.Errorf("%s%s: status %d %.200q: %w", e.URL, path, a.Status, a.Body, a.Err)
	}
	return json.Unmarshal([]byte(a.Body), into)
}

// listKeys returns the keys that one node has.
func listKeys(e history.Endpoint) (map[string]histories.Found, error) {
	has := map[string]histories.Found{}
	for after := ""; ; {
		var page struct {
			Keys []struct{ Key, ETag string }
			Next string
		}
		if err := getJSON(e, "/-/keys?r=1&limit=1000&after="+url.QueryEscape(after), &page); err != nil {
			return nil, err
		}
		for _, k := range page.Keys {
			v, err := version.Parse(strings.Trim(k.ETag, `"`))
			if err != nil {
				return nil, fmt.Errorf("list the keys of %s: %s: %w", e.URL, k.Key, err)
			}
			has[k.Key] = histories.Found{Version: v}
		}
		after = page.Next
		if after == "" {
			return has, nil
		}
	}
}

// Values reads each key that starts with prefix from each node's local copy, and returns the
// values. It returns an error if a node's version differs from the one in has.
func Values(
	nodes []history.Endpoint, has map[string]histories.Found, prefix string,
) (map[string]histories.Found, error) {
	values := map[string]histories.Found{}
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(has)) {
		if !strings.HasPrefix(key, prefix) {
			continue
		}
		for _, n := range nodes {
			a := n.Request(http.MethodGet, "/"+key+"?r=1", "", nil)
			number, err := history.NumberOf(path.Base(key), a.Body) // without the prefix of a database
			if err = errors.Join(a.Err, err); err != nil || a.Status != http.StatusOK || a.Version != has[key].Version {
				errs = append(errs, fmt.Errorf("%s returned %d for %s at %v, want %v; error: %v",
					n.URL, a.Status, key, a.Version, has[key].Version, err))
				continue
			}
			values[key] = histories.Found{Version: a.Version, Value: number}
		}
	}
	return values, errors.Join(errs...)
}
