//go:build system

package debian

import (
	"errors"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/deploy/machine"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/release"
)

// fails fails the test if the line of bash succeeds.
func fails(t *testing.T, m *machine.Machine, line string) {
	t.Helper()
	if output, err := m.Try(line); err == nil {
		t.Errorf("$ %s\ngot 0, want it to fail\n%s", line, output)
	}
}

func equal(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func TestPackageIsInstalledRemovedAndPurged(t *testing.T) {
	t.Parallel()
	m := boot(t)
	m.Run("dpkg -i " + current)
	m.Run("snakes put greeting 'hello there'")
	equal(t, "the value", m.Run("snakes get greeting"), "hello there")
	equal(t, "the data's directory", m.Run("stat -c '%U:%G %a' /var/lib/snakes"), "snakes:snakes 700")
	equal(t, "the process's user", m.Run("stat -c %U /proc/$(cat /var/lib/snakes/data/lock)"), "snakes")
	equal(t, "it is enabled", m.Run("systemctl is-enabled snakes"), "enabled")
	m.Run("test -s /usr/share/bash-completion/completions/snakes -a -s /usr/share/zsh/vendor-completions/_snakes -a -s /usr/share/fish/vendor_completions.d/snakes.fish")
	m.Run("zcat /usr/share/man/man1/snakes.1.gz | grep -q '^.TH'; zcat /usr/share/man/man1/snakes-status.1.gz | grep -q '^.TH'")
	m.Run("bash -c 'source /usr/share/bash-completion/completions/snakes'")

	// Removing the package stops the service, and keeps the data and the configuration.
	m.Run("dpkg -r snakes")
	fails(t, m, "systemctl is-active snakes")
	m.Run("test -e /var/lib/snakes/data/keys -a -e /etc/default/snakes -a ! -e /usr/bin/snakes")
	m.Run("dpkg -i " + current)
	equal(t, "the value after it was removed and installed again", m.Run("snakes get greeting"), "hello there")

	// A node that has left does not rejoin when an upgrade starts the service, but only when the
	// operator asks for it.
	m.Run("snakes -p 9001 -d /srv/second --join 127.0.0.1:9000 > /srv/second.log 2>&1 & snakes status --wait alive=2")
	m.Run("snakes status --wait ready && snakes leave --yes && while systemctl is-active snakes; do sleep 0.1; done")
	m.Run("dpkg -i " + current)
	fails(t, m, "systemctl is-active snakes")
	m.Run("snakes members --server 127.0.0.1:9001 | grep ' 1 member, 1 alive'")
	m.Run("touch /var/lib/snakes/data/rejoin && systemctl start snakes && snakes status --wait alive=2 --server 127.0.0.1:9001")

	m.Run("dpkg -P snakes")
	equal(t, "what is left of what was purged",
		m.Run("ls -d /var/lib/snakes /etc/default/snakes /etc/snakes /etc/systemd/system/multi-user.target.wants/snakes.service 2>/dev/null || true"), "")
}

// The operator's configuration and the data survive an upgrade and a downgrade.
func TestPackageIsUpgradedFromTheReleaseBeforeAndBack(t *testing.T) {
	t.Parallel()
	needPackage(t)
	if err := buildReleased(); errors.Is(err, release.ErrNoHistory) {
		cluster.SkipMissing(t, "this test builds the previous release: %v; git fetch --unshallow --tags", err)
	} else {
		cluster.Must(t, err)
	}
	m := boot(t)
	m.Run("dpkg -i " + released)
	m.Run("echo SNAKES_NAME=ann >> /etc/default/snakes && systemctl restart snakes")
	m.Run("snakes put greeting 'hello there'")
	for _, step := range []struct{ file, version string }{{current, "9.9.9"}, {released, previous}} {
		process := m.Run("cat /var/lib/snakes/data/lock")
		m.Run("dpkg -i " + step.file + " < /dev/null") // as in an unattended upgrade, nobody can answer a prompt
		if again := m.Run("cat /var/lib/snakes/data/lock"); again == process {
			t.Errorf("process %s is still there after the change to %s", process, step.version)
		}
		equal(t, "the value with "+step.version, m.Run("snakes get greeting"), "hello there")
		m.Run(`snakes members | grep -E '^ann\*? .* ` + strings.ReplaceAll(step.version, ".", `\.`) + ` '`)
	}

	// A configuration that was never edited gets the new comments, and a downgrade still needs no answer.
	m.Run("sed -i /^SNAKES_NAME=/d /etc/default/snakes && dpkg -i " + current + " < /dev/null")
	m.Run("cmp /etc/default/snakes /usr/share/snakes/default")
	m.Run("dpkg -i " + released + " < /dev/null")
}

func TestAnUpgradeFailsIfTheNodeDoesNotRestart(t *testing.T) {
	t.Parallel()
	m := install(t)
	const checksums = "find /var/lib/snakes -type f -exec md5sum {} + | sort"
	m.Run("snakes put greeting hello && systemctl stop snakes")
	m.Run("snakes secret /etc/snakes/secret.txt && chown snakes: /etc/snakes/secret.txt")
	m.Run("echo SNAKES_SECRET_FILE=/etc/snakes/secret.txt >> /etc/default/snakes")
	before := m.Run(checksums)
	output, err := m.Try("dpkg -i " + current + " 2>&1")
	if err == nil || !strings.Contains(output, "failed to restart") || !strings.Contains(output, "--open-to-clients") {
		t.Errorf("got %v, want a failure with the node's advice:\n%s", err, output)
	}
	equal(t, "the data", m.Run(checksums), before)
	m.Run("echo SNAKES_OPEN_TO_CLIENTS=true >> /etc/default/snakes && dpkg --configure snakes")
	equal(t, "the value", m.Run("snakes get greeting"), "hello")
}

func TestTheCommentsInTheConfigurationLeadToAClosedCluster(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "redis-cli")
	m := install(t)
	m.Run("sed -n 's/^#   //p' /etc/default/snakes > /srv/commands && head -n -1 /srv/commands | sh -e")
	m.Run("sed -i -E -e '/^#SNAKES_(BOOTSTRAP_EXPECT|CLUSTER_SIZE|JOIN_ONLY)=/d' -e 's/^#SNAKES_/SNAKES_/' -e 's/^SNAKES_JOIN=.*/SNAKES_JOIN=127.0.0.1/' /etc/default/snakes && systemctl restart snakes")
	m.Run(`$(tail -n 1 /srv/commands) --wait ready && $(tail -n 1 /srv/commands) | grep ', protected$'`)
	m.Run("snakes put greeting hello") // root finds the token of the local node
	m.Run("snakes put greeting hello --server https://127.0.0.1:9000 --cacert /etc/snakes/ca.pem 2>&1 | grep -i token")
	m.Run("redis-cli --tls --cacert /etc/snakes/ca.pem -p 9000 flushall | grep ^NOAUTH")
}

// The package scripts must also work where no service manager runs, such as in a container.
func TestPackageIsInstalledWhereNoSystemdRuns(t *testing.T) {
	t.Parallel()
	m := boot(t)
	m.Run("mv /run/systemd/system /run/systemd/hidden") // programs detect systemd by this directory; see sd_booted(3)
	m.Run("dpkg -i " + current)
	m.Run("getent passwd snakes")
	m.Run("test -L /etc/systemd/system/multi-user.target.wants/snakes.service") // for the next boot
	m.Run("dpkg -i " + current)
	m.Run("dpkg -r snakes")

	// The data may be on a separate disk.
	m.Run("mkdir -p /var/lib/snakes/data && mount -t tmpfs none /var/lib/snakes/data && mkdir /var/lib/snakes/data/keys && touch /var/lib/snakes/data/keys/greeting")
	m.Run("dpkg -P snakes")
	equal(t, "what is left of the data", m.Run("find /var/lib/snakes -mindepth 1"), "/var/lib/snakes/data")
	equal(t, "what is left", m.Run("dpkg -l snakes 2>/dev/null | grep -c '^[a-z][a-z] .*snakes' || true"), "0")
}
