package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/client"
)

func TestDeletePrefixFollowsItsMarker(t *testing.T) {
	answers := map[string]string{
		"/-/keys?limit=1&prefix=a":       `{"deleted":1,"marker":"a1,m"}`,
		"/-/keys?marker=a1%2Cm&prefix=a": `{"deleted":20,"marker":"a3,m"}`,
		"/-/keys?marker=a3%2Cm&prefix=a": `{"deleted":300,"marker":""}`,
		"/-/keys?all=1&limit=1":          `{"deleted":1,"marker":"a1,m"}`,
	}
	var asked []string
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.Method+" "+r.RequestURI)
		text, known := answers[r.RequestURI]
		if !known {
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = w.Write([]byte(text))
	})
	c := newClient(t, url)
	done, err := c.DeletePrefix(t.Context(), client.PrefixDeletion{Prefix: "a"})
	if err != nil || done != (client.PrefixDeleted{Deleted: 321}) {
		t.Errorf("got %+v, %v", done, err)
	}
	want := []string{"DELETE /-/keys?limit=1&prefix=a", "DELETE /-/keys?marker=a1%2Cm&prefix=a", "DELETE /-/keys?marker=a3%2Cm&prefix=a"}
	if diff := cmp.Diff(want, asked); diff != "" {
		t.Errorf("asked (-want +got):\n%s", diff)
	}
	done, err = c.DeletePrefix(t.Context(), client.PrefixDeletion{All: true})
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Status != 500 || done != (client.PrefixDeleted{Deleted: 1, Marker: "a1,m"}) {
		t.Errorf("a failure in the middle: got %+v, %v", done, err)
	}
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestDeletePrefixLeavesAFrozenServer(t *testing.T) {
	for name, row := range map[string]struct {
		responses map[string]int // by server, before it freezes
		timeout   time.Duration
		succeeds  bool
	}{
		"from the start":       {map[string]int{"b": 9}, 5 * time.Second, true},
		"in the first step":    {map[string]int{"a": 1, "b": 9}, time.Hour, false},
		"in a later step":      {map[string]int{"a": 2, "b": 9}, time.Hour, true},
		"beyond the deadline":  {map[string]int{"a": 2, "b": 9}, 5 * time.Second, false},
		"all servers together": {map[string]int{"a": 2}, time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				responding := answering(func(r *http.Request) io.Reader {
					if r.URL.Query().Has("marker") {
						return strings.NewReader(`{"deleted":20}`)
					}
					return strings.NewReader(`{"deleted":1,"marker":"m"}`)
				})
				var asked string
				transport := transportFunc(func(r *http.Request) (*http.Response, error) {
					mu.Lock()
					asked = r.URL.Hostname()
					row.responses[asked]--
					isFrozen := row.responses[asked] < 0
					mu.Unlock()
					if isFrozen {
						<-r.Context().Done()
						return nil, r.Context().Err()
					}
					return responding.RoundTrip(r)
				})
				c := configured(t, client.Config{Servers: []string{"http://a", "http://b"}, HTTPClient: &http.Client{Transport: transport}})
				ctx, cancel := context.WithTimeout(t.Context(), row.timeout)
				defer cancel()
				got, err := c.DeletePrefix(ctx, client.PrefixDeletion{Prefix: "a"})
				want := client.PrefixDeleted{Deleted: 1, Marker: "m"}
				if row.succeeds {
					want = client.PrefixDeleted{Deleted: 21}
				} else if name == "in the first step" { // a second one would delete newer keys
					want = client.PrefixDeleted{}
				}
				if got != want || (err == nil) != row.succeeds {
					t.Errorf("got %+v, %v; want %+v", got, err, want)
				}
				if row.responses["b"] > 0 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					if _ = calls["put"](ctx, c, "foo"); asked != "b" {
						t.Error("the next write went to the frozen server")
					}
				}
			})
		})
	}
}
