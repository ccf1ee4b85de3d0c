package redisimport

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

func TestDeleteStaleKeepsCopiedKeysAndKeysThatAppearLater(t *testing.T) {
	var scans atomic.Int32
	unlinked := make(chan []string, 3)
	target := startServer(t, func(args []string) string {
		switch {
		case args[0] == "CONFIG":
			return "*2\r\n" + bulk(args[2]) + bulk("100")
		case args[0] == "SCAN" && scans.Add(1) == 1:
			return "*2\r\n" + bulk("0") + "*2\r\n" + bulk("copied") + bulk("stale")
		case args[0] == "SCAN":
			return "*2\r\n" + bulk("0") + "*3\r\n" + bulk("copied") + bulk("stale") + bulk("later")
		case args[0] == "UNLINK":
			unlinked <- args[1:]
			return fmt.Sprintf(":%d\r\n", len(args)-1)
		}
		return "+OK\r\n"
	})
	target.Database = 1
	c, err := Open(t.Context(), Config{Source: startSource(t, "copied"), Targets: []Endpoint{target}, DeletesStale: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if survey, err := c.Survey(t.Context()); survey != 1 || err != nil {
		t.Fatalf("got %+v, %v, want one stale key", survey, err)
	}
	if err := c.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if deleted, err := c.DeleteStale(t.Context()); deleted != 1 || err != nil {
		t.Fatalf("got %d, %v, want one deleted key", deleted, err)
	}
	if got := <-unlinked; !slices.Equal(got, []string{"stale"}) {
		t.Errorf("deleted %q, want only the stale key", got)
	}
}

func TestDeleteStaleRejectsOneShardOfACluster(t *testing.T) {
	target := startTarget(t, nil)
	target.Database = 1
	for name, config := range map[string]Config{
		"server": {Source: startServer(t, func([]string) string { return bulk("cluster_enabled:1") })},
		"file":   {Dump: &Dump{isShard: true}},
	} {
		config.Targets = []Endpoint{target}
		config.DeletesStale = true
		c, err := Open(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if c.CanDelete() {
			t.Fatalf("%s: the keys of other shards may be deleted", name)
		}
		if _, err := c.Survey(t.Context()); !strings.Contains(fmt.Sprint(err), "other shards") {
			t.Errorf("%s: got %v, want an error about the other shards", name, err)
		}
	}
}
