package databases

import (
	"bufio"
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestManagingAndMonitoringDatabases(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.SharedTokens)
	n.CreateDatabase(t)
	for _, path := range []string{"/-/databases", "/-/members", "/-/metrics"} {
		got := n.AskAs(t, nodetest.ShopToken, "GET", path, "")
		if strings.Contains(got, `"number"`) || strings.Contains(got, `"atomic_databases":`) || strings.Contains(got, `db="9"`) {
			t.Errorf("%s shows the database to a token with another scope", path)
		}
	}
	for _, step := range [][3]string{
		{nodetest.ShopToken, "PUT /-/databases/1?atomic=true", "403"},
		{nodetest.ShopToken, "DELETE /-/databases/9", "403"},
		{nodetest.AdminToken, "PUT /-/databases/1?atomic=false", "400 Every database is atomic"},
		{nodetest.AdminToken, "PUT /-/databases/10000?atomic=true", "400 from 0 to 9999"},
		{nodetest.AdminToken, "PUT /-/databases/01?atomic=true", "400 from 0 to 9999"},
		{nodetest.AdminToken, "PUT /-/databases/1?atomic=true&redeliver=true", `200 "redeliver":true`},
		{nodetest.AdminToken, "PUT /-/databases/1?atomic=true", `200 "redeliver":true`},
		{nodetest.AdminToken, "PUT /-/databases/1?redelivery=jobs", `200 "redeliver":false,"keys":0,"held":0,"redelivery":"jobs"`},
		{nodetest.AdminToken, "PUT /-/databases/1?redelivery=true", `400 jobs, all or off`},
		{nodetest.AdminToken, "PUT /-/databases/1?redelivery=all&redeliver=true", `400 either`},
		{nodetest.AdminToken, "PUT /-/databases/1?atomic=true&redeliver=false", `200 "redeliver":false`},
		{nodetest.ShopToken, "PUT /1/key x", "201"},
		{nodetest.ShopToken, "GET /-/databases", `200 [{"number":1,"state":"ready","redeliver":false,"keys":1,"held":0,"redelivery":"off"}]`},
		{nodetest.ShopToken, "GET /-/metrics", `200 snakes_atomic_commits_total{db="1"}`},
		{nodetest.MonitorToken, "GET /-/members", `200 "atomic_databases":[1,9]`},
		{nodetest.AdminToken, "GET /-/ui/databases", `200 </i>ready<`},
		{nodetest.AdminToken, "DELETE /-/databases/1", "409 not empty"},
		{nodetest.AdminToken, "DELETE /-/databases/1?force=1", "204"},
		{nodetest.AdminToken, "DELETE /-/databases/1", "404"},
		{nodetest.AdminToken, "GET /-/events?follow=0", "200 database created"},
		{nodetest.AdminToken, "GET /-/events?follow=0", "200 database changed"},
		{nodetest.AdminToken, "GET /-/events?follow=0", "200 database dropped"},
	} {
		n.WantResponse(t, step[0], step[1], step[2])
	}
	n.DialDatabaseAs(t, nodetest.AdminToken).Send("blpop jobs 0")
	nodetest.Await(t, "the metric of a blocked client", func() bool {
		return strings.Contains(n.AskAs(t, nodetest.MonitorToken, "GET", "/-/metrics", ""), `atomic_blocked_clients{db="9"} 1`)
	})
}

func TestWatchesAndLocksInADatabase(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{AnyKeys: true})
	a.CreateDatabase(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c, err := client.New(client.Config{Servers: []string{b.Address()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 {
		lock, err := c.Lock(ctx, "9/lock", client.LockConfig{})
		if err == nil {
			err = lock.Unlock(ctx)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	request, _ := http.NewRequestWithContext(ctx, "GET", "http://"+b.Address()+"/-/watch?values=1&prefix=9/w", nil)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	redis := a.DialDatabase(t)
	for _, step := range [][2]string{{"set w first", "first"}, {"mset w second x y", "second"}, {"flushdb", "delete"}} {
		redis.Want(step[0], "OK")
		for !strings.Contains(lines.Text(), step[1]) {
			if !lines.Scan() {
				t.Fatalf("the watch has missed %s: %v", step[0], lines.Err())
			}
		}
	}
}

func TestANewWatchOmitsFlushedKeys(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{AnyKeys: true})
	a.CreateDatabase(t)
	c, err := client.New(client.Config{Servers: []string{a.Address()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	redis := a.DialDatabase(t)
	redis.Want(`eval "for i = 1, 600 do redis.call('set', i, 1) end" 0`, "nil")
	redis.Want("keys 1", "[1]") // this waits for the write-backs, so that the next commit trims the head
	redis.Want("del 1", "1")
	redis.WantExec("[OK OK]", "flushdb", "set new x")
	for e, err := range c.Watch(t.Context(), client.Watch{Prefix: "9/", Marker: client.Beginning}) {
		if err != nil || e.Type == client.Put && e.Key != "9/new" {
			t.Fatalf("got key %s and error %v, want only 9/new", e.Key, err)
		}
		if e.Key == "9/new" {
			break
		}
	}
}
