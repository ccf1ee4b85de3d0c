//go:build system

package debian

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/deploy/machine"
)

// as returns a line that runs a command as a user who need not exist: 1234 is a person's id, 33 that
// of a service.
func as(user, command string) string {
	return "setpriv --reuid " + user + " --regid " + user + " --clear-groups " + command
}

// rebound prints the status of a request with another site's Host header, as after DNS rebinding.
const rebound = "curl -s -o /dev/null -w '%{http_code}' -H 'Host: other.example:9000' http://127.0.0.1:9000/-/keys"

// until returns a line that repeats a command until it succeeds, for half a minute.
func until(command string) string {
	return "for try in $(seq 300); do " + command + " && exit; sleep 0.1; done; exit 1"
}

func TestTheServiceKnowsWhoAsks(t *testing.T) {
	t.Parallel()
	m := install(t)
	equal(t, "a page of another site", m.Run(as("1234", rebound)), "421")
	equal(t, "a proxy of this machine", m.Run(as("33", rebound)), "200")
	m.Run(as("1234", "snakes drain") + " && " + as("1234", "snakes undrain"))
	fails(t, m, as("33", "snakes drain"))

	// An operator may hide users from the service. Then it trusts fewer of them.
	configure(m, "PrivateUsers=yes")
	m.Run("systemctl restart snakes")
	for _, user := range []string{"1234", "33"} {
		equal(t, "a page of another site where users are hidden, by "+user, m.Run(as(user, rebound)), "421")
		if output, err := m.Try(as(user, "snakes drain")); err == nil || !strings.Contains(output, "PrivateUsers=") {
			t.Errorf("drain by %s, whom the node cannot see: got %q, %v, want the reason", user, output, err)
		}
	}
	m.Run("snakes drain && snakes undrain") // as root
}

// The node treats a denied adjtimex call as a synchronised clock, so the denial would go unnoticed.
// A script therefore makes the call in the same sandbox, which works whatever the state of this
// machine's clock.
func TestTheServiceMayAskWhetherTheClockIsSynchronised(t *testing.T) {
	t.Parallel()
	m := install(t)
	const script = `my $timex = "\0" x 512; syscall(159, $timex) >= 0 or die "adjtimex: $!"` // its number on amd64; zeros set nothing
	m.Run("printf %s '" + script + "' > /usr/local/lib/adjtimex.pl")
	configure(m, "ExecStartPre=/usr/bin/perl /usr/local/lib/adjtimex.pl")
	m.Run("systemctl restart snakes || { journalctl -u snakes -n 20; false; }")
}

// configure replaces the overridden settings of the service, like "systemctl edit snakes".
func configure(m *machine.Machine, settings ...string) {
	m.Run("mkdir -p /etc/systemd/system/snakes.service.d && printf '%s\\n' '[Service]' '" + strings.Join(settings, "' '") +
		"' > /etc/systemd/system/snakes.service.d/override.conf && systemctl daemon-reload")
}

// If the sandbox denies something, the error names the responsible setting and the fix.
func TestTheSandboxIsNamedWithTheWayOut(t *testing.T) {
	t.Parallel()
	m := install(t)
	for _, test := range []struct {
		name, option string // a line of /etc/default/snakes
		prepare      string // a command that the operator ran beforehand
		want         []string
		settings     []string // unit settings that fix the problem
		help         string   // or a command that fixes it
	}{
		{
			"data on a disk of one's own", "SNAKES_DATA=/srv/disk/data", "install -d -o snakes /srv/disk/data",
			[]string{"read-only file system", "ReadWritePaths=/srv/disk/data", "/var/lib/snakes"},
			[]string{"ReadWritePaths=/srv/disk/data"},
			"true",
		},
		{
			"a secret at home", "SNAKES_SECRET_FILE=/home/ann/secret.txt", "mkdir -p /home/ann && snakes secret /home/ann/secret.txt && chown snakes: /home/ann/secret.txt",
			[]string{"ProtectHome=yes", "/etc/snakes"},
			nil, "install -o snakes -m 600 /home/ann/secret.txt /etc/snakes && sed -i s,/home/ann,/etc/snakes, /etc/default/snakes",
		},
		{
			"a temporary secret", "SNAKES_SECRET_FILE=/tmp/secret.txt", "snakes secret /tmp/secret.txt && chown snakes: /tmp/secret.txt",
			[]string{"PrivateTmp=yes", "/etc/snakes"},
			nil, "install -o snakes -m 600 /tmp/secret.txt /etc/snakes && sed -i s,/tmp,/etc/snakes, /etc/default/snakes",
		},
		{
			"a secret of root", "SNAKES_SECRET_FILE=/etc/snakes/secret.txt", "snakes secret /etc/snakes/secret.txt",
			[]string{"permission denied", "chown snakes: /etc/snakes/secret.txt"},
			nil, "chown snakes: /etc/snakes/secret.txt",
		},
		{
			"a port of root", "SNAKES_PORT=443", "true",
			[]string{"bind: permission denied", "AmbientCapabilities=CAP_NET_BIND_SERVICE", "CapabilityBoundingSet=CAP_NET_BIND_SERVICE"},
			[]string{"AmbientCapabilities=CAP_NET_BIND_SERVICE", "CapabilityBoundingSet=CAP_NET_BIND_SERVICE"},
			"true",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			m.Run("systemctl stop snakes && rm -f /etc/snakes/* && " + test.prepare + " && printf '%s\\n' SNAKES_BIND=127.0.0.1 " + test.option + " > /etc/default/snakes")
			configure(m)
			fails(t, m, "systemctl start snakes")
			log := m.Run("journalctl -u snakes -n 20")
			for _, want := range test.want {
				if !strings.Contains(log, want) {
					t.Errorf("the log does not say %q:\n%s", want, log)
				}
			}
			m.Run(test.help)
			configure(m, test.settings...)
			m.Run("systemctl restart snakes")
		})
	}
}

// A secret or certificate may appear after the service has started, from an encrypted disk or an
// agent.
func TestTheServiceWaitsForItsFiles(t *testing.T) {
	t.Parallel()
	m := install(t)
	m.Run("printf 'SNAKES_%s\\n' BIND=127.0.0.1 SECRET_FILE=/etc/snakes/secret.txt >> /etc/default/snakes")
	fails(t, m, "systemctl restart snakes")
	m.Run("install -o snakes -m 600 /dev/null /etc/snakes/secret.txt && " + until("journalctl -u snakes | grep 'contains no secret'")) // it is being written
	m.Run("snakes secret > /etc/snakes/secret.txt && " + until("systemctl is-active snakes"))

	// If root replaces the file with an unreadable one, status warns before the next start fails.
	const remark = "will fail to start if it is restarted: secret file: open secret.txt: permission denied"
	m.Run("cd /etc/snakes && cp -p secret.txt kept && (umask 077; cat kept > next) && mv next secret.txt && " + until("snakes status | grep '"+remark+"'"))
	m.Run("curl -s localhost:9000/-/ready | grep 'this node will fail to start after a restart' && curl -s localhost:9000/-/metrics | grep '^snakes_node_files_refused 1'")
	m.Run("chown snakes: /etc/snakes/secret.txt && " + until("! snakes status | grep '"+remark+"'"))

	// An invalid configuration is not retried.
	m.Run("echo SNAKES_PORT=99999 >> /etc/default/snakes")
	fails(t, m, "systemctl restart snakes")
	equal(t, "the state of a unit with a wrong option", m.Run("systemctl show -P SubState snakes"), "failed")
}
