package redis

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/health/status"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/service/sentinel"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

var (
	memberA    = sentinel.Member{ID: "a", Address: "10.0.0.1:9000", Live: true}
	memberB    = sentinel.Member{ID: "b", Address: "[fd00::2]:9001", Live: true}
	memberDown = sentinel.Member{ID: "c", Address: "10.0.0.3:9000"}
)

const (
	askMaster = "sentinel get-master-addr-by-name snakes"
	addressA  = `["10.0.0.1" "9000"]`
	addressB  = `["fd00::2" "9001"]`
	switchAB  = `"snakes 10.0.0.1 9000 fd00::2 9001"`
)

// startSentinel starts a server on member A. It names the member in master, and has no majority while
// that is nil.
func startSentinel(t *testing.T, c *cluster, change func(*Config)) (n *node, master *atomic.Pointer[sentinel.Member]) {
	master = new(atomic.Pointer[sentinel.Member])
	master.Store(&memberA)
	return c.start(t, func(config *Config) {
		config.Sentinel = SentinelConfig{
			MasterName: "snakes", Self: memberA.ID,
			Members: func() []sentinel.Member { return []sentinel.Member{memberA, memberB, memberDown} },
			Master: func() (sentinel.Member, error) {
				if m := master.Load(); m != nil {
					return *m, nil
				}
				return sentinel.Member{}, sentinel.ErrNoMajority
			},
		}
		if change != nil {
			change(config)
		}
	}), master
}

// wantReplies fails unless these are the next replies or messages.
func (c *testClient) wantReplies(replies ...string) {
	c.t.Helper()
	for _, want := range replies {
		if got := c.reply(); got != want {
			c.t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestSentinelDescribesTheCluster(t *testing.T) {
	n, master := startSentinel(t, newCluster(), nil)
	const described = `["name" "snakes" "ip" "10.0.0.1" "port" "9000" "runid" "a00000000" "flags" "master" "role-reported" "master" ` +
		`"num-slaves" "0" "num-other-sentinels" "2" "quorum" "2"]`
	client := n.dial()
	client.want(
		askMaster, addressA,
		"SENTINEL MASTER snakes", described,
		"sentinel masters", "["+described+"]",
		"sentinel replicas snakes", "[]",
		"sentinel slaves snakes", "[]",
		"sentinel sentinels snakes", `[["name" "b00000000" "ip" "fd00::2" "port" "9001" "runid" "b00000000" "flags" "sentinel"] `+
			`["name" "c00000000" "ip" "10.0.0.3" "port" "9000" "runid" "c00000000" "flags" "s_down,sentinel"]]`,
		"sentinel get-master-addr-by-name mymaster", "-ERR No such master with that name: the master name is the cluster name, 'snakes'",
		"sentinel master", "-ERR unknown subcommand or wrong number of arguments...",
		"sentinel failover snakes", "-ERR unknown subcommand...",
	)
	master.Store(&memberB)
	client.want(askMaster, addressB, "role", `["master" 0 []]`, "set a 1", "OK")
}

// The sequences are those that StackExchange.Redis 2.8 and 3.1 pipeline on a new connection. The
// library rejects a Sentinel that reports another mode, and allows only database 0 on one.
func TestOnlySentinelConnectionsReportSentinelMode(t *testing.T) {
	n, _ := startSentinel(t, newCluster(), nil)
	const (
		identify  = "client setname app,client setinfo lib-name SE.Redis,client id,"
		configure = "config get replica-read-only,config get databases,"
		discover  = "sentinel masters,info replication,"
	)
	for commands, want := range map[string]string{
		discover:                                  "sentinel",
		"auth default token,hello 3," + discover:  "sentinel",
		discover + "ping," + askMaster + ",role,": "sentinel",
		identify + configure + discover:           "standalone",
		"hello 3," + identify + discover:          "standalone",
		configure + discover:                      "standalone",
		discover + "select 1,":                    "standalone",
		"hello 3,ping,info replication,":          "standalone",
	} {
		client := n.dial()
		lines := strings.Split(commands+"info server", ",")
		client.send(lines...)
		var info string
		for range lines {
			info = client.reply()
		}
		if !strings.Contains(info, "redis_mode:"+want) {
			t.Errorf("%s: got %s, want the mode %s", commands, info, want)
		}
	}
}

func TestSentinelWithoutMajorityDisconnectsAfterADelay(t *testing.T) {
	n, master := startSentinel(t, newCluster(), nil)
	master.Store(nil)
	for _, line := range []string{askMaster, "sentinel masters", "sentinel sentinels snakes", "subscribe +switch-master"} {
		client, started := n.dial(), time.Now()
		client.send("echo before", line, "echo after")
		client.wantReplies(`"before"`)
		client.wantEnd()
		if took := time.Since(started); took < hangUpDelay {
			t.Errorf("%s: disconnected after %v, want at least %v", line, took, hangUpDelay)
		}
	}
}

func TestSentinelAcceptsAnyValidToken(t *testing.T) {
	n, _ := startSentinel(t, newCluster(), func(config *Config) {
		config.LookupToken = func(text string) token.Grant {
			return map[string]token.Grant{"monitor": {Role: token.Monitor}, "scoped": {Role: token.Read, Prefix: "3/"}}[text]
		}
	})
	for _, password := range []string{"monitor", "scoped"} {
		n.dial().want(
			askMaster, "-NOAUTH...", "role", "-NOAUTH...", "subscribe +sdown", "-NOAUTH...", "psubscribe *", "-NOAUTH...",
			"auth "+password, "OK",
			askMaster, addressA, "role", `["master" 0 []]`, "subscribe +sdown", `["subscribe" "+sdown" 1]`,
		)
	}
}

func TestStoppingNodeStillNamesTheMaster(t *testing.T) {
	t.Parallel()
	c := newCluster()
	n, master := startSentinel(t, c, nil)
	master.Store(&memberB)
	if err := n.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	n.Close()
	client := n.dial()
	client.want("hello 3", "[...", "client setname app", "OK", askMaster, addressB, "incr a", "-LOADING...")
	client.wantEnd()
	if _, err := c.store.Lookup("a"); err == nil {
		t.Error("a stopping node executed a write")
	}
	silent := n.dial()
	silent.want(askMaster, addressB)
	silent.wantEnd()
}

func TestStartingNodeSendsSentinelClientsElsewhere(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	lookupToken := func(text string) token.Grant { return map[string]token.Grant{"valid": {Role: token.Read}}[text] }
	for lines, replies := range map[string][]string{
		askMaster:                      nil,
		"auth valid\r\n" + askMaster:   {"OK"},
		"auth wrong\r\n" + askMaster:   {"-LOADING"},
		"auth valid\r\nget a":          {"OK", "-LOADING"},
		"ping":                         {"-LOADING"},
		"auth valid\r\nsubscribe news": {"OK"},
		"*x":                           {"-LOADING"},
	} {
		client := (&node{t: t, listener: listener}).dial()
		accepted, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		ServeOutside(&clientconn.Conn{Conn: accepted}, errkind.ErrStarting, lookupToken)
		client.send(lines)
		for _, want := range replies {
			if got := client.reply(); !strings.HasPrefix(got, want) {
				t.Errorf("%q: got %s, want %s", lines, got, want)
			}
		}
		client.wantEnd()
	}
}

func TestTryAgainDisconnectsOnlyIfTheNodeIsNotReady(t *testing.T) {
	c := newCluster()
	var isReady atomic.Bool
	n, _ := startSentinel(t, c, func(config *Config) {
		config.Ready = func() error {
			if isReady.Load() {
				return nil
			}
			return errors.New("no quorum")
		}
	})
	client := n.dial()
	client.want("ping", "-LOADING...")
	client.want("set a x", "OK", "incr a", "-ERR value is not an integer...")
	c.failWith(replication.ErrNotReady)
	isReady.Store(true)
	client.want("get a", "-TRYAGAIN...")
	client.want("get a", "-TRYAGAIN...")
	isReady.Store(false)
	client.want("get a", "-TRYAGAIN...", "echo rest", `"rest"`)
	client.wantEnd()
}

func TestANodeThatWarmsUpFailsHealthChecksButKeepsItsClients(t *testing.T) {
	c := newCluster()
	client := c.start(t, func(config *Config) { config.Ready = func() error { return status.ErrWarmingUp } }).dial()
	client.want("ping", "-LOADING...")
	c.failWith(replication.ErrNotReady)
	client.want("get a", "-TRYAGAIN...")
	client.want("get a", "-TRYAGAIN...")
	client.want("echo open", `"open"`)
}

func TestSubscribersLearnOfEachFailoverOnce(t *testing.T) {
	t.Parallel()
	n, master := startSentinel(t, newCluster(), nil)
	channels, patterns := n.dial(), n.dial()
	channels.send("subscribe +switch-master -odown +switch-master")
	channels.wantReplies(`["subscribe" "+switch-master" 1]`, `["subscribe" "-odown" 2]`, `["subscribe" "+switch-master" 2]`)
	patterns.want("hello 3", "[...")
	patterns.send("psubscribe switch-master [-+]sdown")
	patterns.wantReplies(`["psubscribe" "switch-master" 1]`, `["psubscribe" "[-+]sdown" 2]`)
	if listed := n.Connections(token.Grant{Role: token.Monitor}); listed[0].Channels != 2 || listed[1].Patterns != 2 {
		t.Errorf("CLIENT LIST shows %+v, want two subscriptions each", listed)
	}
	n.EndConnections() // a drained node remains a Sentinel

	master.Store(&memberB)
	channels.wantReplies(`["message" "+switch-master" ` + switchAB + `]`)
	if kind, _ := patterns.in.Peek(1); string(kind) != ">" {
		t.Errorf("a RESP3 message starts with %q, want a push", kind)
	}
	patterns.wantReplies(`["pmessage" "[-+]sdown" "+sdown" "master snakes 10.0.0.1 9000"]`)
	patterns.want("ping", "PONG", askMaster, addressB)

	master.Store(&memberA)
	channels.wantReplies(`["message" "+switch-master" "snakes fd00::2 9001 10.0.0.1 9000"]`)
	master.Store(nil)
	channels.wantEnd()
}

func TestSubscribedModeOfRESP2(t *testing.T) {
	n, _ := startSentinel(t, newCluster(), nil)
	client := n.dial()
	client.want(
		"unsubscribe", `["unsubscribe" nil 0]`,
		"subscribe +sdown", `["subscribe" "+sdown" 1]`,
		"psubscribe *", `["psubscribe" "*" 2]`,
		"ping", `["pong" ""]`, "ping x", `["pong" "x"]`,
		"get a", "-ERR Can't execute 'get'...",
		"unsubscribe +other", `["unsubscribe" "+other" 2]`,
		"unsubscribe", `["unsubscribe" "+sdown" 1]`,
		"punsubscribe", `["punsubscribe" "*" 0]`,
		"get a", "nil",
		"subscribe +sdown", `["subscribe" "+sdown" 1]`, "reset", "RESET", "ping", "PONG",
	)
	if subscribers := n.watcher.next(); len(subscribers) != 0 {
		t.Errorf("%d subscribers remain", len(subscribers))
	}
}

func TestAwaitRepliesWaitsForCommandsInProgress(t *testing.T) {
	t.Parallel()
	c := newCluster()
	n, _ := startSentinel(t, c, nil)
	client, began := n.dial(), make(chan struct{})
	const commandTime = 4 * replyGrace
	c.beforeNextCommit(func() { close(began); time.Sleep(commandTime) })
	started := time.Now()
	client.send("incr a")
	<-began
	n.EndConnections()
	n.AwaitReplies(context.Background())
	if took := time.Since(started); took < commandTime {
		t.Errorf("returned after %v, while the command ran for %v", took, commandTime)
	}
	client.wantReplies("1")
}

func TestEventsAreDelayedOnlyForAffectedReleasesOfIoredis(t *testing.T) {
	for _, row := range []struct {
		library, version string
		want             time.Duration
	}{
		{"ioredis", "5.11.1", lookupTime},
		{"ioredis(bullmq_v6.9.0)", "6.0.0", lookupTime},
		{"ioredis", "6.1.0", 0},
		{"node-redis", "5.12.5", 0},
		{"jedis", "5.2.0", 0},
		{"", "", 0},
	} {
		t.Run(row.library+row.version, func(t *testing.T) {
			n, _ := startSentinel(t, newCluster(), nil)
			client := n.dial()
			if row.library != "" {
				client.want("client setinfo lib-name "+row.library, "OK", "client setinfo lib-ver "+row.version, "OK")
			}
			client.want("subscribe +switch-master", `["subscribe" "+switch-master" 1]`, "ping", `["pong" ""]`)
			if got := n.watcher.next()[0].delay; got != row.want {
				t.Errorf("got a delay of %v, want %v", got, row.want)
			}
		})
	}
}

func TestADelayedEventIsSentOnceTheMasterHasDifferedLongEnough(t *testing.T) {
	n, _ := startSentinel(t, newCluster(), nil)
	client := n.dial()
	client.want("subscribe +switch-master", `["subscribe" "+switch-master" 1]`, "ping", `["pong" ""]`)
	// The watcher does not know this subscriber, so the test controls its time.
	a := command.Peer{Address: memberA.Address}
	b := command.Peer{Address: memberB.Address}
	watched := n.watcher.next()[0]
	s := &subscriber{session: watched.session, delay: lookupTime, subscriptions: watched.list(), master: a}
	now := time.Now()
	for _, step := range []struct {
		after  time.Duration
		master command.Peer
		event  string
	}{
		{0, b, ""},
		{lookupTime - 1, b, ""},
		{0, a, ""},
		{lookupTime, b, ""},
		{lookupTime, b, switchAB},
		{lookupTime, a, ""},
	} {
		now = now.Add(step.after)
		s.announce("snakes", step.master, now)
		if step.event != "" {
			client.wantReplies(`["message" "+switch-master" ` + step.event + `]`)
		}
		client.want("ping", `["pong" ""]`)
	}
}
