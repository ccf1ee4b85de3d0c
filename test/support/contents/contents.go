package contents

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/history"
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
// versions, and each node's digest matches its records.
func Scan(nodes []*cluster.Node) (map[string]histories.Found, error) {
	var all map[string]histories.Found
	for i, n := range nodes {
		has, err := scanNode(n)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			all = has
		} else if !maps.EqualFunc(all, has, func(a, b histories.Found) bool { return a.Version == b.Version }) {
			return nil, fmt.Errorf("%s has other keys or versions than %s, with the same digest", n, nodes[0])
		}
	}
	return all, nil
}

// scanNode returns the keys that n lists, after it has checked them against the node's digest.
func scanNode(n *cluster.Node) (map[string]histories.Found, error) {
	e := EndpointOf(n)
	defer e.HTTP.CloseIdleConnections()
	has, err := listKeys(e)
	if err != nil {
		return nil, err
	}
	return has, checkDigest(n, has)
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
