//go:build e2e

package test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	backupfile "github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// etags maps keys to their ETags.
type etags map[string]string

// putThroughAll writes keys with the given prefix through all nodes concurrently, so that some writes are forwarded.
func putThroughAll(t *testing.T, c *cluster.Cluster, prefix string) etags {
	var mu sync.Mutex // guards written
	written := make(etags)
	var clients sync.WaitGroup
	for i, n := range c.Nodes() {
		clients.Go(func() {
			for j := range 30 {
				key := fmt.Sprintf("%s%dx%d", prefix, i, j)
				r := n.Retry(http.MethodPut, "/"+key, "value")
				if err := r.Expect(http.StatusCreated); err != nil {
					t.Error(err)
				}
				mu.Lock()
				written[key] = r.Header.Get("ETag")
				mu.Unlock()
			}
		})
	}
	clients.Wait()
	return written
}

func readBackupETags(ctx context.Context, c *client.Client) (etags, error) {
	body, _, err := c.Backup(ctx)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	records, err := backupfile.NewReader(body)
	if err != nil {
		return nil, err
	}
	found := make(etags)
	for {
		r, err := records.Next()
		switch {
		case errors.Is(err, io.EOF):
			return found, nil
		case err != nil:
			return nil, err
		case strings.HasPrefix(r.Key, "9/"):
			found[r.Key] = `"` + r.Version.String() + `"`
		}
	}
}

func TestAWriteInADatabaseKeepsItsETagAfterItsNodeIsKilled(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	writer, survivor := c.Node(0), c.Node(1)
	reader, err := client.New(client.Config{Servers: []string{"http://" + survivor.Addr()}, HTTPClient: survivor.NewClient()})
	must(t, err)
	want := putThroughAll(t, c, "9/key")
	c.AwaitConverged(time.Minute)

	isWatching := make(chan struct{})
	noteWatching := sync.OnceFunc(func() { close(isWatching) })
	watched := make(chan etags, 1)
	go func() {
		found := make(etags)
		defer func() { watched <- found }()
		for e, err := range reader.Watch(ctx, client.Watch{Prefix: "9/", Marker: client.Beginning, Complete: true}) {
			switch {
			case err != nil:
				return
			case e.Type == client.Complete:
				noteWatching()
			case e.Type == client.Put:
				if found[e.Key] = e.ETag; e.Key == "9/last" {
					return
				}
			}
		}
	}()
	select {
	case <-isWatching:
	case <-ctx.Done():
		t.Fatal("the watch has not delivered the current state")
	}

	last := writer.Put("9/last", "value")
	writer.Kill()
	must(t, last.Expect(http.StatusCreated))
	want["9/last"] = last.Header.Get("ETag")

	// The watch comes first, because a read at a majority would write the value back.
	found := map[string]etags{"watch": <-watched, "listing": {}}
	c.Await(time.Minute, "a backup", func() (err error) {
		found["backup"], err = readBackupETags(ctx, reader)
		return err
	})
	c.Await(time.Minute, "a listing", func() error {
		page, err := reader.Keys(ctx, client.Span{Prefix: "9/", Limit: client.MaxPage}, client.Quorum)
		for _, k := range page.Keys {
			found["listing"][k.Key] = k.ETag
		}
		return err
	})
	for source, got := range found {
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("the %s has other ETags than the responses (-want +got):\n%s", source, diff)
		}
	}

	c.Node(2).Kill()
	seen := "r=1&seen=" + url.QueryEscape(want["9/last"])
	for _, path := range []string{"9/last?", "9/key0x0?", "-/keys?prefix=9/&"} {
		must(t, survivor.Get(path+seen).Expect(http.StatusOK))
	}
}
