//go:build system

package container

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/deploy/machine"
	"github.com/protocol7/snakes/test/support/cluster"
)

// configurePodman writes settings that suit a machine whose root is an overlay, and whose hard limits may be low.
const configurePodman = `set -e
printf '[storage]\ndriver="vfs"\ngraphroot="/srv/storage"\nrunroot="/run/storage"\n' > /etc/containers/storage.conf
printf '[containers]\ncgroups="disabled"\ndefault_ulimits=["nofile=4096:4096","nproc=4096:4096"]\n' > /etc/containers/containers.conf`

// startPodman starts the API of Podman.
const startPodman = `set -e
systemd-run --property Delegate=yes --property DefaultDependencies=no podman system service --time 0 unix:///run/compose.sock
timeout 60 sh -c 'until [ -S /run/compose.sock ]; do sleep 0.1; done'`

func TestTheComposeFilesServeRedisClients(t *testing.T) {
	cluster.NeedPrograms(t, "podman", "docker-compose", "redis-cli")
	dir := made(t)
	program, err := exec.LookPath("docker-compose")
	must(t, err)
	must(t, exec.Command("cp", program, dir).Run())
	m := machine.Boot(t, map[string]string{source: dir})
	m.Run(configurePodman)
	m.Run("buildah bud --format docker --isolation chroot --pull-never -f /srv/source/deploy/container/Dockerfile -t docker.io/library/snakes /srv/source")
	m.Run(startPodman)
	await := func(line, want string) {
		t.Helper()
		cluster.Await(t, time.Minute, line, func() error {
			if got, err := m.Try(line); err != nil || !strings.Contains(got, want) {
				return fmt.Errorf("got %q and %v, want %q", got, err, want)
			}
			return nil
		})
	}
	const password = "the-password-of-the-test"
	const compose = "DOCKER_HOST=unix:///run/compose.sock REDIS_PASSWORD=" + password + " " +
		source + "/docker-compose -f " + source + "/deploy/container/"
	const dump = `printf 'REDIS0009\xfe\x00\x00\x08greeting\x05hello\xff\0\0\0\0\0\0\0\0' | `

	m.Run(compose + "compose.yaml up --detach")
	await(compose+"compose.yaml exec -T node1 snakes status --wait alive=3", "All 3 members")
	await("redis-cli -p 9000 lpush jobs first && redis-cli -p 9001 brpop jobs 5", "first")
	await(dump+"podman exec -i snakes-node1-1 snakes import - && redis-cli -p 9002 get greeting", "hello")
	m.Run("curl -fsS -X PUT -d x http://127.0.0.1:9002/any:key")
	m.Run(compose + "compose.yaml down")

	m.Run(compose + "replace-redis.yaml up --detach")
	await(dump+"podman exec -i container-redis-1 snakes import - 2>&1", "imported 1 key")
	const get = "redis-cli -h $(podman inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' container-redis-1) "
	await(get+"get greeting", "NOAUTH")
	await(get+"-a "+password+" get greeting", "hello")
	m.Run(compose + "replace-redis.yaml down")

	m.Run("podman run --detach --name plain --network none docker.io/library/snakes")
	await("podman logs plain 2>&1", "pass --bind 0.0.0.0")
}
