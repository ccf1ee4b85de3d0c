package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// fleetViews returns the views of three members and 47 replicas, all of which are healthy.
func fleetViews(now time.Time) (views []client.View) {
	var nodes []client.Member
	for i := range 50 {
		m := client.Member{
			ID: fmt.Sprintf("%032x", i+1), Name: fmt.Sprintf("n%02d", i), Address: fmt.Sprintf("10.0.0.%d:9000", i+1),
			Role: client.RoleMember, State: "alive", Synced: true, Since: now,
		}
		if i >= 3 {
			m.Role = client.RoleReplica
			m.Learner = true
		}
		nodes = append(nodes, m)
	}
	for _, m := range nodes {
		views = append(views, client.View{ID: m.ID, Server: "http://" + m.Address, Members: client.Members{
			Cluster: "snakes", Self: m.Name, SelfID: m.ID, Known: 3, Alive: 3, Quorum: 2, Writable: true, Members: nodes,
		}})
	}
	return views
}

func TestTheStatusOfFiftyNodesFitsAScreen(t *testing.T) {
	now := time.Now()
	views := fleetViews(now)
	for i := range views {
		views[i].Members.Disk = client.Disk{Free: 1, Size: 100}
	}
	views[49].Members.Unready = []client.Unready{{Check: "synced", Why: "it is catching up"}}
	text := formatStatus(newStatusReport(views, now), now)
	if lines := strings.Count(text, "\n"); lines > 25 {
		t.Errorf("got %d lines, want at most 25:\n%s", lines, text)
	}
	for _, want := range []string{"OK  All 3 members", "47 replicas", "\nn49   replica", "and 42 more replicas"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}

func TestWaitingIgnoresReplicasExceptTheServer(t *testing.T) {
	views := fleetViews(time.Now())
	views[49].Members.Unready = []client.Unready{{Check: "synced", Why: "it is catching up"}}
	if !everyResponse(views, isReady) {
		t.Error("a member waits for a replica")
	}
	views[0], views[49] = views[49], views[0]
	if everyResponse(views, isReady) {
		t.Error("the replica at --server is not waited for")
	}
}

func TestForgetChecksAllNamesFirst(t *testing.T) {
	members := fleetViews(time.Now())[0].Members
	members.Members[1].State = "failed"
	members.Members[4].State = "stopped"
	targets, err := findDownMembers(members, []string{"n01", "n04", members.Members[1].ID})
	if got := describeForget(members, targets, false); err != nil || len(targets) != 2 || !strings.Contains(got, "will have 2") {
		t.Errorf("got %v and %q, want two nodes of which one is a member", err, got)
	}
	for _, last := range []string{"n02", "nobody"} {
		if targets, err := findDownMembers(members, []string{"n01", last}); err == nil || targets != nil {
			t.Errorf("with %s: got %v and %v, want only an error", last, targets, err)
		}
	}
}
