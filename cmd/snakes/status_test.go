package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
)

// oneIsGone returns the views of a cluster of three nodes of which one is dead.
func oneIsGone(now time.Time) []client.View {
	since := now.Add(-4*time.Minute - 12*time.Second)
	members := func(self string) client.Members {
		return client.Members{
			Cluster: "snakes", Self: self, SelfID: self + "0", Known: 3, Alive: 2, Quorum: 2, Writable: true, Protected: true,
			Unready: []client.Unready{}, Disk: client.Disk{Free: 5 << 30, Size: 10 << 30}, Tombstones: 7,
			Members: []client.Member{
				{ID: "a0", Name: "a", Address: "10.0.0.1:9000", State: "alive", Since: since, Version: "1.0.0", Keys: 17, Synced: true},
				{ID: "b0", Name: "b", Address: "10.0.0.2:9000", State: "alive", Since: since, Version: "1.0.0", Keys: 17, Synced: true, Behind: 2, ClockSkew: -1.5},
				{ID: "c0", Name: "c", Address: "10.0.0.3:9000", State: "failed", Since: since, Version: "1.0.0", Blocks: 7},
			},
		}
	}
	b := members("b")
	b.Members[1].Behind, b.Members[1].ClockSkew, b.Members[2].Blocks = 0, 0, 3
	return []client.View{
		{ID: "a0", Server: "http://10.0.0.1:9000", Members: members("a")},
		{ID: "b0", Server: "http://10.0.0.2:9000", Members: b},
		{ID: "c0", Server: "http://10.0.0.3:9000", Err: errors.New("connection refused")},
	}
}

func TestStatusIsOneScreen(t *testing.T) {
	now := time.Date(2026, 11, 22, 12, 4, 12, 0, time.UTC)
	const want = `DEGRADED  c failed at 2026-11-22T12:00:00Z (4m12s ago), and 7 tombstones are kept for it. Reads and writes continue. They stop if one more fails.
  Start it again on its machine, with the same flags. To wait until it is back:
  $ snakes status --wait alive=3 --timeout 10m --server http://10.0.0.1:9000
  If it will never return, start a replacement with the same name and --join, or remove it from the cluster permanently:
  $ snakes forget c --server http://10.0.0.1:9000

cluster snakes: 3 members, 2 alive, quorum 2, protected
NAME  ADDRESS        STATE   FOR    READY  WRITES  SEES  KEYS  BEHIND  BLOCKS  SKEW   DISK              VERSION
a     10.0.0.1:9000  alive   4m12s  yes    yes     2/3   17    0       0       1.5ms  5.0GiB(50%) free  1.0.0
b     10.0.0.2:9000  alive   4m12s  yes    yes     2/3   17    2       0       0.0ms  5.0GiB(50%) free  1.0.0
c     10.0.0.3:9000  failed  4m12s  -      -       -     0     0       7       -      -                 1.0.0

For troubleshooting, see node/docs/emergencies.md at https://github.com/protocol7/snakes
`
	if diff := cmp.Diff(want, formatStatus(newStatusReport(oneIsGone(now), now), now)); diff != "" {
		t.Errorf("screen (-want +got):\n%s", diff)
	}
}

func TestStatusShowsTheSizeOfArchivedData(t *testing.T) {
	now := time.Now()
	views := oneIsGone(now)
	views[0].Members.Disk.Archived = 120 << 20
	if got := formatStatus(newStatusReport(views, now), now); strings.Count(got, ", 120MiB in aside/") != 1 {
		t.Errorf("got\n%s\nwant the size in one row", got)
	}
}

func TestStatusDoesNotLabelAWarningOK(t *testing.T) {
	now := time.Now()
	views := oneIsGone(now)[:1]
	m := &views[0].Members
	m.Members, m.Known, m.Alive, m.Quorum, m.OpenToClients = m.Members[:1], 1, 1, 1, true
	got := formatStatus(newStatusReport(views, now), now)
	for _, want := range []string{", open to clients\n", "\nWARNING  Any client ", "\nNOTE  This is a single-node cluster."} {
		if !strings.Contains(got, want) || strings.Contains(got, "\nOK") {
			t.Errorf("got\n%s\nwant %q, and OK only in the headline", got, want)
		}
	}
}

func TestLocalSeedsGetTheDefaultPort(t *testing.T) {
	root := t.TempDir()
	options := filepath.Join(root, packageOptions)
	cluster.Must(t, os.MkdirAll(filepath.Dir(options), 0o700))
	cluster.Must(t, os.WriteFile(options, []byte("SNAKES_JOIN=db1,mdns,http://db2:9001,::1\n"), 0o600))
	got := program{getenv: func(string) string { return "" }}.findLocalNode(root).others
	if diff := cmp.Diff([]string{"[::1]:9000", "db1:9000", "db2:9001"}, got); diff != "" {
		t.Errorf("addresses (-want +got):\n%s", diff)
	}
}

func TestStatusInJSONHasVerdictProblemsAndViews(t *testing.T) {
	now := time.Date(2026, 11, 22, 12, 4, 12, 0, time.UTC)
	views := oneIsGone(now)
	// one member is enough
	views[0].Members.Members, views = views[0].Members.Members[:1], append(views[:1], views[2])
	views[0].Members.Known, views[0].Members.Alive, views[0].Members.Quorum = 1, 1, 1
	got, err := json.Marshal(newStatusReport(views, now))
	cluster.Must(t, err)
	want := strings.Join([]string{
		`{"verdict":"OK","sentence":"The only member is alive and serves reads and writes. There is no other copy of the data.","serves":"reads and writes","problems":[],"severity":"ok","views":[`,
		`{"id":"a0","server":"http://10.0.0.1:9000","members":{"cluster":"snakes","self":"a","known":1,"alive":1,"quorum":1,"writable":true,"self_id":"a0",`,
		`"protected":true,"exposed":false,"open_to_clients":false,"tls":false,"unready":[],"disk":{"free":5368709120,"size":10737418240,"latched":false,"full":false,"damaged":0,"free_inodes":0,"inodes":0},"tombstones":7,`,
		`"members":[{"id":"a0","name":"a","address":"10.0.0.1:9000","state":"alive","version":"1.0.0","since":"2026-11-22T12:00:00Z","rtt_ms":0,`,
		`"clock_skew_ms":0,"keys":17,"behind":0,"synced":true,"blocks":0}]}},`,
		`{"id":"c0","server":"http://10.0.0.3:9000","error":"connection refused","members":null}]}`,
	}, "")
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("JSON (-want +got):\n%s", diff)
	}
}

func TestWaitKnowsWhenAllAreReady(t *testing.T) {
	now := time.Now()
	for _, row := range []struct {
		name     string
		change   func(views []client.View)
		ready    bool
		twoAlive bool
	}{
		{"one is dead", func([]client.View) {}, false, true},
		{"all are well", func(v []client.View) {
			for i := range v[:2] {
				v[i].Members.Members[2].State, v[i].Members.Members[2].Synced = "alive", true
			}
		}, true, true},
		{"one sees another one suspect", func(v []client.View) {
			v[0].Members.Members[2].State, v[0].Members.Members[2].Synced = "alive", true
			v[1].Members.Members[2].State = "suspect"
		}, false, true},
		{"one is not ready", func(v []client.View) {
			v[0].Members.Members[2].State, v[0].Members.Members[2].Synced = "alive", true
			v[1] = v[0]
			v[1].Members.Unready = []client.Unready{{Check: "clock", Why: "off"}}
		}, false, true},
		{"one sees less", func(v []client.View) { v[1].Members.Alive = 1 }, false, false},
		{"nobody answers", func(v []client.View) { v[0].Err, v[1].Err = errors.New("no"), errors.New("no") }, false, false},
		{"somebody joins", func(v []client.View) {
			for i := range v[:2] {
				v[i].Members.Members[2].State, v[i].Members.Members[2].Learner = "syncing", true
			}
		}, true, true},
	} {
		views := oneIsGone(now)
		row.change(views)
		if got := everyResponse(views, isReady); got != row.ready {
			t.Errorf("%s: got ready %v, want %v", row.name, got, row.ready)
		}
		two, err := parseWaitCondition("alive=2")
		cluster.Must(t, err)
		if got := everyResponse(views, two); got != row.twoAlive {
			t.Errorf("%s: got two alive %v, want %v", row.name, got, row.twoAlive)
		}
	}
}

// A single wrong clock is shown as the outlier, whichever node is queried first.
func TestStatusComparesClocksWithTheMedian(t *testing.T) {
	members := func(self string, skews ...float64) client.Members {
		m := client.Members{Self: self, SelfID: self, Writable: true}
		for i, id := range []string{"a", "b", "c"} {
			m.Members = append(m.Members, client.Member{ID: id, Name: id, State: "alive", ClockSkew: skews[i]})
		}
		return m
	}
	views := []client.View{{ID: "a", Members: members("a", 0, -420000, -420000.4)}, {ID: "b", Members: members("b", 420000, 0, -0.4)}}
	text := formatStatus(newStatusReport(views, time.Now()), time.Now())
	if strings.Count(text, "7m0s") != 1 || strings.Count(text, "0.0ms") != 2 && strings.Count(text, "-0.4ms") != 1 {
		t.Errorf("got\n%s\nwant the clock of a alone to differ, by 7m0s", text)
	}
}

func TestStatusPrintsCommandsWithTheFlagsThatWereGiven(t *testing.T) {
	r := newRemoteCommands(program{})
	r.tokenFile, r.caFile = "my token.txt", "ca.pem"
	problems := []verdict.Problem{
		{Command: "snakes status --server https://10.0.0.1:9000", LastResort: &verdict.Step{Command: "snakes forget c --server https://10.0.0.1:9000"}},
		{Command: "curl -sS https://10.0.0.1:9000/-/ready"},
		{Command: "df -h"},
		{Command: "snakes secret snakes.secret"},
	}
	r.completeCommands(problems)
	got := []string{problems[0].Command, problems[0].LastResort.Command, problems[1].Command, problems[2].Command, problems[3].Command}
	want := []string{
		"snakes status --server https://10.0.0.1:9000 --token-file 'my token.txt' --cacert ca.pem",
		"snakes forget c --server https://10.0.0.1:9000 --token-file 'my token.txt' --cacert ca.pem",
		"curl --cacert ca.pem -sS https://10.0.0.1:9000/-/ready", "df -h", "snakes secret snakes.secret",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("commands (-want +got):\n%s", diff)
	}
}

// The other members are found through the options and data of the stopped node.
func TestLocalNodeIsFoundByItsUnitItsOptionsAndItsData(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		cluster.Must(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700))
		cluster.Must(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o600))
	}
	p := program{getenv: func(name string) string { return map[string]string{"SNAKES_JOIN": "10.0.0.9:9000"}[name] }}
	if got := p.findLocalNode(root); got.unit != "" || !slices.Equal(got.others, []string{"10.0.0.9:9000"}) {
		t.Errorf("got %+v from the environment alone", got)
	}
	write("lib/systemd/system/snakes.service", "[Service]\n")
	write("etc/default/snakes", "# SNAKES_JOIN=10.0.0.7:9000\r\nSNAKES_JOIN=\"10.0.0.1:9000, 10.0.0.2:9000\"\r\nSNAKES_DATA="+root+"/data\r\n")
	store, err := disk.Open(disk.Config{Dir: root + "/data"})
	cluster.Must(t, err)
	cluster.Must(t, store.SaveState("members", []byte(`{"1":{"n":"c","a":"10.0.0.3:9000"},"2":{"n":"d"}}`)))
	cluster.Must(t, store.Close())
	got := p.findLocalNode(root)
	if want := []string{"10.0.0.1:9000", "10.0.0.2:9000", "10.0.0.3:9000", "10.0.0.9:9000"}; got.unit != "snakes.service" || !slices.Equal(got.others, want) {
		t.Errorf("got %+v, want the unit and %v", got, want)
	}
}

// A node that hangs, listens on another address or has an untrusted certificate is already running,
// so the advice must not be to start it.
func TestStatusTakesNoRunningNodeForOneThatIsDown(t *testing.T) {
	t.Parallel()
	hanging, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, but nothing responds
	cluster.Must(t, err)
	defer hanging.Close()
	address := hanging.Addr().String()
	_, port, _ := net.SplitHostPort(address) // always valid
	untrusted := httptest.NewUnstartedServer(http.NotFoundHandler())
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()

	for _, row := range []struct {
		name, server string
		environment  map[string]string
		want         string
	}{
		{"it hangs", address, nil, "The request to " + address + " timed out."},
		{"another port", "127.0.0.1:1", map[string]string{"SNAKES_PORT": port}, "  $ snakes status --server http://" + address + "\n"},
		{"another address", "[::1]:1", map[string]string{"SNAKES_BIND": "127.0.0.1", "SNAKES_PORT": port}, "  $ snakes status --server http://" + address + "\n"},
		{"an unknown certificate", untrusted.URL, nil, untrusted.URL},
	} {
		var said strings.Builder
		r := newRemoteCommands(program{stdout: &said, stderr: &said, getenv: func(name string) string { return row.environment[name] }})
		r.servers = []string{row.server}
		err := r.sendRequest(t.Context(), r.showStatus)
		if got := said.String() + errorText(err); !strings.Contains(got, row.want) || strings.Contains(got, "No node is running") {
			t.Errorf("%s: got\n%s\nwant %q, and not that no node runs", row.name, got, row.want)
		}
	}
}
