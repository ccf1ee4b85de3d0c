//go:build system

package debian

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// The default is longer than nodes of 1.0.0 keep a connection. Package web tests the ten minutes of
// load balancers with fake time.
var idle = flag.Duration("idle", 125*time.Second, "how long a connection waits between two requests")

func TestTheServiceKeepsAnIdleConnection(t *testing.T) {
	t.Parallel()
	m := install(t)
	const request = `printf 'GET /-/healthy HTTP/1.1\r\nHost: localhost\r\nConnection: %s\r\n\r\n' `
	responses, err := m.Try(fmt.Sprintf("exec 3<>/dev/tcp/127.0.0.1/9000; %s >&3; sleep %f; %s >&3; cat <&3",
		request+"keep-alive", idle.Seconds(), request+"close"))
	if got := strings.Count(responses, "HTTP/1.1 200 OK"); got != 2 {
		t.Errorf("got %d responses to two requests that were %v apart: %v\n%s", got, *idle, err, responses)
	}
}

func TestTheServiceSizesItselfForMemoryHigh(t *testing.T) {
	t.Parallel()
	m := install(t)
	const high = 320_000_000
	settings := []string{fmt.Sprint("MemoryHigh=", high)}
	if !slices.Contains(strings.Fields(m.Run("cat /sys/fs/cgroup/cgroup.controllers")), "memory") {
		// The node still has to find its control group, and to read the file from within the sandbox.
		t.Log("cgroup v2 has no memory controller here, so systemd cannot set memory.high: the test mounts that file")
		m.Run(fmt.Sprint("mkdir /srv/group && echo ", high, " > /srv/group/memory.high"))
		settings = append(settings, "BindReadOnlyPaths=/srv/group:/sys/fs/cgroup"+m.Run("systemctl show -P ControlGroup snakes"))
	}
	configure(m, settings...)
	m.Run("systemctl restart snakes")
	share := m.Run(`curl -s localhost:9000/-/metrics | sed -n 's/^snakes_memory_share_bytes{use="atomic"} //p'`)
	got, err := strconv.ParseFloat(share, 64)
	cluster.Must(t, err)
	// The kernel rounds the limit down to whole pages.
	if want := 0.9 * high * 0.08; got > want || got < 0.999*want {
		t.Errorf("got a share of %.0f bytes, want %.0f: 8%% of nine tenths of MemoryHigh=", got, want)
	}
}
