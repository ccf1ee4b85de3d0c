//go:build system

package join

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/deploy/machine"
	"github.com/protocol7/snakes/test/support/cluster"
)

// After a power cut, the DNS server may start last. Meanwhile the unit stays active, reports the
// reason for the wait, and is not restarted.
func TestAUnitWaitsForALateNameServer(t *testing.T) {
	t.Parallel()
	units, err := filepath.Abs("../../../deploy/systemd")
	cluster.Must(t, err)
	m := machine.Boot(t, map[string]string{"/srv/program": filepath.Dir(cluster.Binary(t)), "/srv/units": units})
	n := &names{absent: true}
	packets, err := m.ListenPacket("127.0.0.1:53")
	cluster.Must(t, err)
	serve(t, n, packets)
	m.Run("rm -f /etc/resolv.conf && printf '" + resolver + "' > /etc/resolv.conf && printf '" + sources + "' > /etc/nsswitch.conf")
	m.Run(`install /srv/program/snakes /usr/bin/ && install -m 644 -D -t /etc/systemd/system /srv/units/snakes.service && useradd --system --user-group snakes &&
		printf '%s\n' SNAKES_BIND=127.0.0.12 SNAKES_JOIN=snakes-nodes >/etc/default/snakes`)
	m.Run("systemctl start snakes")
	const pid, status = "systemctl show -P MainPID snakes", "systemctl show -P StatusText snakes"
	await := func(what, command, want string) {
		t.Helper()
		cluster.Await(t, patience, what, func() error {
			if got := m.Run(command); !strings.Contains(got, want) {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}
	await("the status of the unit", status, "Joining at 127.0.0.12:9000")
	await("the reason in its log", "journalctl -u snakes", "snakes-nodes:9000: no DNS server responds")
	began := m.Run(pid)

	m.Run("snakes --bind 127.0.0.11 -d /srv/other >/srv/other.log 2>&1 & snakes status --wait ready --server 127.0.0.11")
	n.add("127.0.0.11")
	n.answer()
	await("it to join", status, "2 of 2 members alive")
	if now := m.Run(pid); now != began {
		t.Errorf("it was started again: process %s, then %s", began, now)
	}
}
