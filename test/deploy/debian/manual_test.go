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
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/deploy/machine"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/readme"
)

// page is a page of the manual.
type page struct {
	t      *testing.T
	blocks []readme.Block
}

func readPage(t *testing.T, name string) page {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "node", "docs", name))
	cluster.Must(t, err)
	blocks, err := readme.Parse(string(text))
	cluster.Must(t, err)
	return page{t, blocks}
}

// run runs the commands of the page that are for one kind of machine.
func (p page) run(on string, o readme.Options) {
	p.t.Helper()
	o.On, o.Timeout, o.Patience, o.Logf = on, 2*time.Minute, time.Minute, p.t.Logf
	if err := readme.Run(p.t.Context(), p.blocks, o); err != nil {
		p.t.Errorf("on %s: %v", on, err)
	}
}

// addSudo makes sudo work on a machine: Debian has it only if it was chosen, and root is asked for
// no password.
func addSudo(m *machine.Machine) {
	m.Run(`printf '#!/bin/sh\nexec "$@"\n' > /usr/local/bin/sudo && chmod 755 /usr/local/bin/sudo`)
}

// fleet is three machines, 10.0.0.1 to 10.0.0.3, and a directory that represents the operator's
// machine.
type fleet struct {
	machines []*machine.Machine
	spare    *machine.Machine // 10.0.0.4, which replaces one of them
	client   *machine.Machine // 10.0.0.5, which runs the applications
	homes    []string         // the operator's home on each, where scp copies to
	checkout readme.Options
}

// buildCommand matches the manual's command that builds the package, and its version.
var buildCommand = regexp.MustCompile(`go run \./deploy/debian -version (\S+)`)

// newFleet returns machines without the package. On the operator's machine scp and ssh reach them
// without a network.
func newFleet(t *testing.T) *fleet {
	t.Helper()
	cluster.NeedPrograms(t, "haproxy", "node", "npm", "nft", "redis-cli", "ruby", "/usr/bin/python3")
	needPackage(t)
	own := t.TempDir()
	f := new(fleet)
	programs := filepath.Join(own, "bin")
	cluster.Must(t, os.Mkdir(programs, 0o755))
	cluster.Must(t, os.Symlink(cluster.Binary(t), filepath.Join(programs, "snakes")))
	enter := "case ${1##*@} in\n"
	for i := range 5 {
		home := filepath.Join(own, fmt.Sprintf("10.0.0.%d", i+1))
		cluster.Must(t, os.Mkdir(home, 0o755))
		mounts := map[string]string{home: home}
		for _, name := range []string{"haproxy", "node"} { // they may be outside the default PATH
			mounts["/usr/local/sbin/"+name], _ = exec.LookPath(name)
		}
		m := machine.Boot(t, mounts)
		m.Run(fmt.Sprintf("hostname machine%d", i+1))
		addSudo(m)
		f.machines, f.homes = append(f.machines, m), append(f.homes, home)
		enter += fmt.Sprintf("%s) shift; exec %s env -C %s bash -c \"$*\" ;;\n", filepath.Base(home), strings.Join(m.Enter(), " "), home)
	}
	machine.Connect(t, f.machines...)
	f.spare = f.machines[3]
	f.client = f.machines[4]
	f.machines = f.machines[:3]
	for name, script := range map[string]string{
		"ssh": enter + "esac\necho \"no route to $1\" >&2\nexit 255\n",
		"scp": "while [ \"${1#-}\" != \"$1\" ]; do shift; done\nto=${@: -1}\ncp \"${@:1:$#-1}\" " + own + "/\"${to%%:*}\"/\n",
	} {
		cluster.Must(t, os.WriteFile(filepath.Join(programs, name), []byte("#!/bin/bash\n"+script), 0o755))
	}
	checkout := filepath.Join(own, "checkout")
	cluster.Must(t, os.Mkdir(checkout, 0o755))
	f.checkout = readme.Options{Dir: own, Work: checkout, Path: programs, Rewrite: func(command string) string {
		command = strings.Replace(command, "go install ./cmd/snakes", "command -v snakes > /dev/null", 1)
		built := filepath.Join(dir, filepath.Base(current))
		return buildCommand.ReplaceAllString(command, "mkdir dist && cp "+built+" dist/snakes_${1}-1_amd64.deb && echo made")
	}}
	return f
}

// on returns the options for running commands on machine i.
func (f *fleet) on(i int) readme.Options {
	return readme.Options{Dir: f.homes[i], Work: f.homes[i], Shell: f.machines[i].Enter()}
}

// The test follows the manual on three machines: it creates a cluster with tokens and TLS, rotates
// the secret and restarts all nodes. It starts a stopped node with the command that status suggests,
// and finally loses and replaces machines while applications are connected.
func TestTheManualOnThreeMachines(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	deployment := readPage(t, "deployment.md")
	deployment.run("checkout", f.checkout)
	var machines sync.WaitGroup
	for i := range f.machines {
		machines.Go(func() { deployment.run("each machine", f.on(i)) })
	}
	machines.Wait()
	deployment.run("any machine", f.on(1))
	const key = "https://10.0.0.1:9000/1/greeting"
	for request, want := range map[string]string{
		key: "401", "-X PUT -d x " + key: "401", "-X DELETE " + key: "401",
		"https://10.0.0.1:9000/-/keys": "401", "-X DELETE 'https://10.0.0.1:9000/-/keys?all=1'": "401",
	} {
		got := f.machines[2].Run("curl --cacert /etc/snakes/ca.pem -s -o /dev/null -w '%{http_code}' " + request)
		equal(t, "a stranger's "+request, got, want)
	}
	f.awaitBackup(t)
	cluster.Must(t, os.Rename(filepath.Join(f.homes[1], "shop.token"), filepath.Join(f.checkout.Work, "shop.token")))
	deployment.run("workstation", f.checkout)
	f.checkApplicationToken(t, "shop.token", "1/a", "2/a")
	f.checkApplicationToken(t, "shop-cache.token", "2/a", "1/a")

	before := f.secret(t)
	readPage(t, "security.md").run("checkout", f.checkout)
	if after := f.secret(t); after == before || strings.Count(after, "\n") != 1 {
		t.Errorf("the secret is not another one alone: %d lines", strings.Count(after, "\n"))
	}
	saved := t.TempDir()
	cluster.Must(t, exec.Command("tar", "-C", saved, "-xf", filepath.Join(f.checkout.Work, "credentials.tar")).Run())
	if !strings.HasPrefix(f.secret(t), readText(t, saved, "secret.txt")) {
		t.Error("credentials.tar lacks the new secret")
	}
	for _, home := range append([]string{f.checkout.Work}, f.homes...) {
		for _, name := range []string{"secret.txt", "tokens.txt", "ca.key"} {
			if _, err := os.Stat(filepath.Join(home, name)); err == nil {
				t.Errorf("%s was left in %s", name, home)
			}
		}
	}
	began := f.processes()
	readPage(t, "operations.md").run("checkout", f.checkout)
	for i, now := range f.processes() {
		if now == began[i] || now == "0" {
			t.Errorf("machine %d was not restarted: process %s, then %s", i, began[i], now)
		}
	}
	f.startAsStatusSays(t)
	f.failOverAndReplace(t)
	equal(t, "the value in the end", f.machines[0].Run("snakes get 1/greeting --token-file /etc/snakes/tokens.txt"), "hello there")
}

// awaitBackup waits until one of the machines has a valid scheduled backup.
func (f *fleet) awaitBackup(t *testing.T) {
	t.Helper()
	cluster.Await(t, time.Minute, "a scheduled backup", func() (missing error) {
		for _, m := range f.machines {
			output, err := m.Try("snakes verify /var/backups/snakes")
			if err == nil {
				return nil
			}
			missing = errors.Join(missing, errors.New(output))
		}
		return missing
	})
}

// checkApplicationToken checks that the token in a file of the operator can write only its own key.
func (f *fleet) checkApplicationToken(t *testing.T, file, own, foreign string) {
	t.Helper()
	token, err := os.ReadFile(filepath.Join(f.checkout.Work, file))
	cluster.Must(t, err)
	put := "curl --cacert /etc/snakes/ca.pem -s -o /dev/null -w '%{http_code}' -X PUT -d x -H 'Authorization: Bearer " + strings.TrimSpace(string(token)) + "' https://10.0.0.3:9000/"
	equal(t, "its own key with "+file, f.machines[2].Run(put+own), "201")
	equal(t, "a foreign key with "+file, f.machines[2].Run(put+foreign), "403")
}

// startAsStatusSays stops the node of the last machine, and runs the first command there that status
// offers on the first machine.
func (f *fleet) startAsStatusSays(t *testing.T) {
	t.Helper()
	status := "snakes status"
	f.machines[2].Run("systemctl stop snakes")
	const want = "sudo systemctl start snakes.service"
	cluster.Await(t, time.Minute, "status to offer "+want, func() error {
		text, _ := f.machines[0].Try(status) // which exits with 1 while a member is missing
		if _, offered, _ := strings.Cut(text, "\n  $ "); !strings.HasPrefix(offered, want+"\n") {
			return errors.New(text)
		}
		return nil
	})
	f.machines[2].Run(want)
	f.machines[0].Run(status + " --wait ready")
}

// secret returns the secret file, which has to be the same on all machines.
func (f *fleet) secret(t *testing.T) string {
	t.Helper()
	text := f.machines[0].Run("cat /etc/snakes/secret.txt; stat -c '%U %a' /etc/snakes/secret.txt")
	for _, m := range f.machines[1:] {
		equal(t, "the secret file of another machine", m.Run("cat /etc/snakes/secret.txt; stat -c '%U %a' /etc/snakes/secret.txt"), text)
	}
	return text
}

// processes returns the process ids of the nodes.
func (f *fleet) processes() (ids []string) {
	for _, m := range f.machines {
		ids = append(ids, m.Run("systemctl show -P MainPID snakes"))
	}
	return ids
}

// This is the manual's procedure for installing the unit without the package.
func TestDeploymentWithTheUnitAlone(t *testing.T) {
	t.Parallel()
	source, err := filepath.Abs(root)
	cluster.Must(t, err)
	work := t.TempDir()
	m := machine.Boot(t, map[string]string{work: work, "/srv/source": source, "/srv/program": filepath.Dir(cluster.Binary(t))})
	addSudo(m)
	readPage(t, "deployment.md").run("systemd", readme.Options{
		Dir: work, Work: work, Shell: m.Enter(),
		Rewrite: func(command string) string {
			return strings.Replace(command, "go build -o snakes ./cmd/snakes", "cp /srv/program/snakes . && cp -r /srv/source/deploy .", 1)
		},
	})
	equal(t, "the value", m.Run(`snakes put greeting "hello there" && snakes get greeting`), "hello there")
	if status := m.Run("systemctl status snakes"); !strings.Contains(status, "1 of 1 member alive in cluster snakes") {
		t.Errorf("systemctl status does not show the cluster: %s", status)
	}
}
