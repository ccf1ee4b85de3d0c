package redis

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

func TestIncompatibilitiesHaveOwnCodesAndAreReported(t *testing.T) {
	n := newCluster().start(t, func(c *Config) { c.MaxValue = 100 << 10 })
	client := n.dial()
	client.want(
		"xdelex tag a", "-UNSUPPORTED...",
		"XDELEX tag b", "-UNSUPPORTED...",
		`eval "return redis.call('xdelex', KEYS[1])" 1 a`, "-UNSUPPORTED...",
		`eval "return redis.call('copy', 'a', 'b', 'db', 1)" 0`, "-CROSSSLOT...",
		"setrange a 200000 x", "-TOOLARGE...",
		"cluster slots", "-ERR unknown command...",
		"set a 1 EX 0", "-ERR invalid expire time...",
	)
	if got := client.do("set", "a", strings.Repeat("x", 200<<10)); !strings.HasPrefix(got, "-TOOLARGE") {
		t.Errorf("got %s, want TOOLARGE", got)
	}
	var got []string
	for _, r := range n.rejections.Recent() {
		got = append(got, fmt.Sprint(r.Command, " ", r.Code, " ", r.Count))
		if r.Client != client.LocalAddr().String() {
			t.Errorf("got client %s, want %s", r.Client, client.LocalAddr())
		}
	}
	slices.Sort(got)
	if want := []string{"eval CROSSSLOT 1", "eval UNSUPPORTED 1", "set TOOLARGE 1", "setrange TOOLARGE 1", "xdelex UNSUPPORTED 2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEveryMissingFeatureIsReported(t *testing.T) {
	for line, want := range map[string]string{
		`eval "return coroutine.wrap(print)" 0`:                     "eval UNSUPPORTED Lua coroutines",
		`eval "return pcall(function() return _G.coroutine end)" 0`: "eval UNSUPPORTED Lua coroutines",
		`eval "cjson.encode_sparse_array(true)" 0`:                  "eval UNSUPPORTED the settings of cjson",
		`eval "local dump = string.dump return dump(type)" 0`:       "eval UNSUPPORTED a function of the Lua library",
		`eval "redis.pcall('xdelex', KEYS[1]) return 1" 1 a`:        "eval UNSUPPORTED this command",
		`eval "redis.pcall('json.get', KEYS[1]) return 1" 1 a`:      "eval UNSUPPORTED modules",
		`eval "redis.pcall('copy', 'a', 'b', 'db', 1)" 1 a`:         "eval CROSSSLOT transactions across databases",
		`eval "redis.pcall('setrange', KEYS[1], 2e6, 'x')" 1 a`:     "eval TOOLARGE data above the size limits",
		`eval "return ('x'):rep(1e9)" 0`:                            "eval TOOLARGE transactions above the limits",
		"client getredir":                                           "client UNSUPPORTED client-side caching",
		"config set maxmemory 1":                                    "config UNSUPPORTED changing the configuration",
		"JSON.SET a $ 1":                                            "json.* UNSUPPORTED modules",
		"memory stats":                                              "memory UNSUPPORTED this command",
		"bgsave":                                                    "bgsave UNSUPPORTED this command",

		// Feature probes, and errors that Redis would also return
		"cluster slots":                             "",
		"module list":                               "",
		"acl whoami":                                "",
		"ft._list":                                  "",
		"client capa redirect":                      "",
		"client maint_notifications on":             "",
		"client tracking off":                       "",
		"config set slowlog-max-len x":              "",
		"secret.value":                              "",
		`eval "return misspelled" 0`:                "",
		`eval "return redis.acl_check_cmd and 1" 0`: "",
	} {
		n := newCluster().start(t, nil)
		client := n.dial()
		client.want("ping", "PONG")
		client.send(line)
		reply := client.reply()
		got := ""
		for _, r := range n.rejections.Recent() {
			got += r.Command + " " + r.Code + " " + r.Feature
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: replied %s and reported %q, want %q", line, reply, got, want)
		}
	}
}

func TestRejectionWarningsAreRateLimitedAndRejectionsExpire(t *testing.T) {
	var output bytes.Buffer
	l := RejectionLog{Log: hclog.New(&hclog.LoggerOptions{Output: &output})}
	from := &command.Client{Addr: "10.0.0.7:4000", Name: "shop"}
	start := time.Now()
	for second := range 100 {
		l.record("hset", resp.Errorf("UNSUPPORTED secret"), from, start.Add(time.Duration(second)*time.Second))
	}
	logged := output.String()
	if strings.Count(logged, "\n") != 2 || strings.Contains(logged, "secret") ||
		!strings.Contains(logged, "command=hset code=UNSUPPORTED count=61 client=10.0.0.7:4000 client_name=shop") {
		t.Errorf("want two warnings that name the command and the client, got\n%s", logged)
	}
	if got := l.recent(start.Add(time.Hour)); len(got) != 1 || got[0].Count != 100 {
		t.Errorf("got %v, want 100 rejections of one kind", got)
	}
	if got := l.recent(start.Add(2 * time.Hour)); len(got) != 0 {
		t.Errorf("got %v after two hours, want none", got)
	}
}
