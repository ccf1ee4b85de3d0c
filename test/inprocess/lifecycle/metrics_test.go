package lifecycle

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestMetricsTellWhatHappensToANode(t *testing.T) {
	t.Parallel()
	a, b, c := embedded.RunThree(t, node.Config{Version: "1.2.3"})
	a.AwaitMetrics(t, "at first", map[string]string{
		`snakes_node_ready`: "1", `snakes_node_synced`: "1", `snakes_node_writable`: "1", `snakes_clock_agrees`: "1",
		`snakes_members{state="alive"}`: "3", `snakes_members_known`: "3", `snakes_peer_live{peer="b"}`: "1",
		`snakes_peer_live{peer="a"}`: "nothing", `snakes_roster_changes_total`: "more than 0",
		`snakes_memberlist_messages_total{kind="alive"}`: "more than 0", `snakes_port_packets_total{kind="gossip"}`: "more than 0",
		`snakes_quorum_requests_total{op="put",outcome="ok"}`: "0", `go_gc_heap_live_bytes`: "more than 0",
	})

	for _, step := range []struct{ method, path, want string }{
		{"PUT", "/foo", "201"}, {"PUT", "/bar", "201"}, {"GET", "/foo", "200 x"}, {"DELETE", "/bar", "204"}, {"GET", "/-/keys", "200 {"},
	} {
		if got := a.Ask(t, step.method, step.path, "x"); !strings.HasPrefix(got, step.want) {
			t.Fatalf("%s %s: got %q, want %s", step.method, step.path, got, step.want)
		}
	}
	a.AwaitMetrics(t, "after requests", map[string]string{
		`snakes_http_requests_total{code="201",method="PUT",path="/{key}"}`:         "2",
		`snakes_http_request_duration_seconds_count{method="DELETE",path="/{key}"}`: "1",
		`snakes_http_requests_total{code="200",method="GET",path="/-/keys"}`:        "1",
		`snakes_quorum_requests_total{op="put",outcome="ok"}`:                       "2",
		`snakes_quorum_requests_total{op="get",outcome="ok"}`:                       "1",
		`snakes_quorum_requests_total{op="delete",outcome="ok"}`:                    "1",
		`snakes_quorum_requests_total{op="list",outcome="ok"}`:                      "1",
		`snakes_peer_request_duration_seconds_count{op="write",peer="b"}`:           "3",
		`snakes_peer_request_duration_seconds_count{op="exchange",peer="c"}`:        "more than 0",
		`snakes_journal_sync_duration_seconds_count`:                                "more than 0",
		`snakes_journal_bytes`: "more than 0", `snakes_keys`: "1", `snakes_tombstones`: "1", `snakes_peer_round_trip_seconds{peer="b"}`: "more than 0",
	})
	c.AwaitMetrics(t, "after requests to another node", map[string]string{
		`snakes_keys`: "1", `snakes_quorum_requests_total{op="put",outcome="ok"}`: "0",
		`snakes_http_requests_total{code="200",method="POST",path="/-/peer/write"}`: "3",
	})

	b.Stop(t)()
	nodetest.AwaitStates(t, "3: alive stopped alive", a, c)
	for _, step := range []struct{ method, path, want string }{{"PUT", "/foo?w=all", "503"}, {"PUT", "/new", "201"}, {"DELETE", "/foo", "204"}} {
		if got := a.Ask(t, step.method, step.path, "y"); !strings.HasPrefix(got, step.want) {
			t.Fatalf("%s %s: got %q, want %s", step.method, step.path, got, step.want)
		}
	}
	a.AwaitMetrics(t, "while b is away", map[string]string{
		`snakes_peer_live{peer="b"}`: "0", `snakes_members{state="stopped"}`: "1", `snakes_members{state="alive"}`: "2",
		`snakes_quorum_requests_total{op="put",outcome="too_few"}`: "1", `snakes_peer_behind_writes{peer="b"}`: "more than 0",
		`snakes_tombstones_waiting{peer="b"}`: "more than 0", `snakes_peer_request_failures_total{op="exchange",peer="b"}`: "more than 0",
	})

	b = embedded.Run(t, node.Config{Name: "b", Data: b.Config.Data, Port: b.Port()})
	nodetest.AwaitStates(t, "3: alive alive alive", a, b, c)
	b.AwaitMetrics(t, "when b is back", map[string]string{
		`snakes_sync_pulls_total{result="complete"}`: "more than 0", `snakes_sync_records_total`: "2",
		`snakes_sync_received_bytes_total`: "more than 0", `snakes_sync_last_success_timestamp_seconds`: "more than 0",
	})
	a.AwaitMetrics(t, "when b is back", map[string]string{
		`snakes_peer_live{peer="b"}`: "1", `snakes_peer_behind_writes{peer="b"}`: "0",
	})

	c.Stop(t)()
	nodetest.AwaitStates(t, "3: alive alive stopped", a, b)
	if got := a.Ask(t, "DELETE", "/-/members/c", ""); got != "204" {
		t.Fatalf("forget: got %q, want 204", got)
	}
	a.AwaitMetrics(t, "after c was forgotten", map[string]string{
		`snakes_members_known`: "2", `snakes_peer_live{peer="c"}`: "nothing",
		`snakes_peer_request_duration_seconds_count{op="exchange",peer="c"}`: "nothing",
	})
}
