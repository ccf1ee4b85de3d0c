package databases

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestClientListShowsABlockedClientAndItsIdleTime(t *testing.T) {
	t.Parallel()
	r := embedded.RunWithDatabase9(t)
	worker, operator := r.Block(t, "brpop jobs 0"), r.DialDatabase(t)
	isBlocked := regexp.MustCompile(`idle=[1-9]\d* flags=b db=9 .* cmd=brpop `)
	nodetest.Await(t, "the worker has been blocked for a second", func() bool {
		return isBlocked.MatchString(operator.Do("client", "list"))
	})
	operator.Want("lpush jobs a", "1")
	worker.WantNext("[jobs a]")
	if list := operator.Do("client", "list"); strings.Contains(list, "flags=b") {
		t.Errorf("a client is still flagged after its reply:\n%s", list)
	}
}

func TestMonitorShowsTheCommandsOfADatabase(t *testing.T) {
	t.Parallel()
	r := embedded.RunWithDatabase9(t)
	client, reader := r.DialDatabase(t), r.DialDatabase(t)
	reader.Want("monitor", "OK")
	client.WantExec("[OK 1]", "set a 1", "incr b")
	client.Send("blpop jobs 0")
	for _, want := range []string{`"multi"`, `"set" "a" "1"`, `"incr" "b"`, `"exec"`, `"blpop" "jobs" "0"`} {
		if got := reader.Next(); !strings.Contains(got, " [9 ") || !strings.HasSuffix(got, "] "+want) {
			t.Fatalf("got %s, want %s in database 9", got, want)
		}
	}
}

func TestInfoHasTheFieldsThatDashboardsRead(t *testing.T) {
	t.Parallel()
	client := embedded.RunWithDatabase9(t).DialDatabase(t)
	isBusy := regexp.MustCompile(`instantaneous_ops_per_sec:[1-9]`)
	nodetest.Await(t, "INFO reports a rate", func() bool { return isBusy.MatchString(client.Do("info")) })
	info := client.Do("info", "memory")
	field := func(name string) float64 {
		_, rest, _ := strings.Cut(info, name+":")
		text, _, _ := strings.Cut(rest, "\r")
		value, _ := strconv.ParseFloat(text, 64)
		return value
	}
	resident := field("used_memory_rss") // 0 without /proc
	if want := resident / field("used_memory"); fmt.Sprintf("%.2f", want) != fmt.Sprintf("%.2f", field("mem_fragmentation_ratio")) {
		t.Errorf("want a fragmentation ratio of %.2f in\n%s", want, info)
	}
	if resident > 0 && field("total_system_memory") <= resident {
		t.Errorf("want more system memory than the process uses in\n%s", info)
	}
}

// slowEntry returns the microseconds of the newest entry of the slow log that starts with the given arguments.
func slowEntry(t *testing.T, log, args string) time.Duration {
	t.Helper()
	match := regexp.MustCompile(`(\d+) \[` + args).FindStringSubmatch(log)
	if match == nil {
		t.Fatalf("the slow log lacks %s: %s", args, log)
	}
	micros, _ := strconv.Atoi(match[1])
	return time.Duration(micros) * time.Microsecond
}

// The commands of a pipeline run in one round, so the two increments wait for the script as other clients do.
func TestSlowLogChargesASlowScriptOnlyToItself(t *testing.T) {
	t.Parallel()
	r := embedded.RunWithDatabase9(t)
	client := r.DialDatabase(t)
	client.Want("config set slowlog-log-slower-than 0", "OK")
	const script = `eval "for i = 1, 5e5 do end" 1 k`
	// A pause of the process can prolong a fast command, so one clean attempt suffices.
	nodetest.Await(t, "the script stands out", func() bool {
		client.Send("incr before", script, "incr after")
		for range 3 {
			client.Next()
		}
		log := client.Do("slowlog", "get", "3")
		return slowEntry(t, log, "eval") > 10*max(slowEntry(t, log, "incr before"), slowEntry(t, log, "incr after"))
	})

	client.WantExec("[nil]", script)
	if log := client.Do("slowlog", "get", "2"); slowEntry(t, log, "exec") != slowEntry(t, log, "eval") {
		t.Errorf("want the time of its commands for EXEC: %s", log)
	}
}
