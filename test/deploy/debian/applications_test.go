//go:build system

package debian

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/deploy/machine"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/readme"
)

// sentinelDrivers maps sections of the manual to the programs that run their examples. Each program
// stores the lines of its input, and prints what it reads back.
var sentinelDrivers = map[string]string{
	"redis.md#django":         "django_cache.py",
	"redis.md#rails":          "rails_cache.rb",
	"libraries.md#node-redis": "express_session.mjs",
	"libraries.md#ioredis":    "ioredis_client.mjs",
}

// applications is the machine that runs HAProxy and the clients of the production set-up.
type applications struct {
	t       *testing.T
	machine *machine.Machine
	home    string
	tokens  *strings.Replacer // of the placeholders in the examples
	drivers []string
	round   int
}

func readText(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	cluster.Must(t, err)
	return string(text)
}

// startApplications follows step 4 of the production set-up. The clients get only ca.pem and their tokens.
func (f *fleet) startApplications(t *testing.T) *applications {
	a := &applications{t: t, machine: f.client, home: f.homes[len(f.homes)-1]}
	a.tokens = strings.NewReplacer(
		"CACHE_TOKEN", strings.TrimSpace(readText(t, f.checkout.Work, "shop-cache.token")),
		"TOKEN", strings.TrimSpace(readText(t, f.checkout.Work, "shop.token")),
	)
	a.write("ca.pem", readText(t, f.checkout.Work, "ca.pem"))
	install := exec.Command("npm", "install", "--prefix", a.home, "--silent", "--no-audit", "--no-fund", "--ignore-scripts",
		"express-session@1.19.0", "connect-redis@11.0.0", "redis@6.4.0", "ioredis@6.2.0", "@valkey/valkey-glide@2.6.2")
	if output, err := install.CombinedOutput(); err != nil {
		cluster.SkipMissing(t, "npm install: %v: %s", err, output)
	}

	a.write("haproxy.cfg", strings.Replace(readText(t, root, "deploy/haproxy/haproxy.cfg"), "# default-server", "default-server", 1))
	a.run("(id haproxy || useradd --system haproxy) && install -D ca.pem /etc/haproxy/snakes-ca.pem && haproxy -D -f haproxy.cfg")
	a.start("glide_client.mjs", readText(t, "testdata/glide_client.mjs"))
	for section, driver := range sentinelDrivers {
		example, err := readme.Settings(filepath.Join(root, "node/docs"), section)
		cluster.Must(t, err)
		source := readText(t, root, "test/redis/testdata/frameworks", driver)
		a.start(driver, regexp.MustCompile(`(?m)^(#|//) SETTINGS$`).ReplaceAllLiteralString(source, example))
	}
	return a
}

func (a *applications) write(name, text string) {
	cluster.Must(a.t, os.WriteFile(filepath.Join(a.home, name), []byte(text), 0o600))
}

func (a *applications) run(line string) string {
	a.t.Helper()
	return a.machine.Run("cd " + a.home + " && " + line)
}

// start runs a driver until the test ends, with its input and output in files.
func (a *applications) start(driver, source string) {
	a.write(driver, a.tokens.Replace(source))
	a.write(driver+".in", "")
	a.write(driver+".out", "")
	interpreter := map[string]string{".py": "/usr/bin/python3", ".mjs": "node", ".rb": "ruby"}[filepath.Ext(driver)]
	a.run(fmt.Sprintf("systemd-run --same-dir sh -c 'tail -f %s.in | %s %[1]s > %[1]s.out 2>&1'", driver, interpreter))
	a.drivers = append(a.drivers, driver)
}

// awaitWorking waits until each client has written and read a new value.
func (a *applications) awaitWorking(situation string) {
	a.t.Helper()
	a.round++
	value := fmt.Sprint("round", a.round)
	began := time.Now()
	var sent time.Time
	cluster.Await(a.t, time.Minute, "the clients "+situation, func() (err error) {
		if time.Since(sent) > time.Second {
			a.run("echo " + value + " | tee -a *.in")
			sent = time.Now()
		}
		for _, driver := range a.drivers {
			if output := "\n" + readText(a.t, a.home, driver+".out"); !strings.Contains(output, "\n"+value+"\n") {
				err = errors.Join(err, fmt.Errorf("%s: %s", driver, output[max(0, len(output)-1000):]))
			}
		}
		return err
	})
	a.t.Logf("%s, all clients work after %.1f s", situation, time.Since(began).Seconds())
}

// checkCertificate checks that strict clients accept the certificate at an address.
func (a *applications) checkCertificate(host, port string) {
	a.t.Helper()
	url := "https://" + host + ":" + port
	token := a.tokens.Replace("TOKEN")
	equal(a.t, "curl", a.run("curl -sS --cacert ca.pem --oauth2-bearer '"+token+"' "+url+"/1/greeting"), "hello there")
	equal(a.t, "redis-cli", a.run("REDISCLI_AUTH="+token+" redis-cli --tls --cacert ca.pem -h "+host+" -p "+port+" get greeting"), "hello there")
	a.run(`/usr/bin/python3 -c 'import ssl, sys, urllib.request
context = ssl.create_default_context(cafile="ca.pem")
context.verify_flags |= ssl.VERIFY_X509_STRICT
urllib.request.urlopen(sys.argv[1], context=context)' ` + url + "/-/healthy")
}

// switchOff makes a machine disappear without closing its connections, and returns a function that
// brings it back.
func switchOff(m *machine.Machine) (switchOn func()) {
	m.Run(`nft 'add table ip off
		add chain ip off in { type filter hook input priority 0; policy drop; }
		add chain ip off out { type filter hook output priority 0; policy drop; }'`)
	m.Run("systemctl kill -s KILL snakes; systemctl stop snakes")
	return func() { m.Run("nft delete table ip off && systemctl start snakes && snakes status --wait ready") }
}

// failOverAndReplace follows steps 4 and 5 of the production set-up. It then replaces a lost machine
// at a new address, without changing anything on the other nodes or the clients.
func (f *fleet) failOverAndReplace(t *testing.T) {
	a := f.startApplications(t)
	a.awaitWorking("with all machines")
	a.checkCertificate("127.0.0.1", "6379")
	a.checkCertificate("localhost", "6379")
	for i, m := range f.machines[:2] {
		switchOn := switchOff(m)
		a.awaitWorking(fmt.Sprint("without machine ", i+1))
		switchOn()
	}
	switchOff(f.machines[2])
	a.awaitWorking("without machine 3")

	f.spare.Run("hostname machine3")
	readPage(t, "operations.md").run("workstation", f.checkout)
	a.checkCertificate("10.0.0.4", "9000")
	switchOff(f.machines[1])
	a.awaitWorking("with a majority that needs the new machine")
}
