//go:build system

package container

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/deploy/machine"
	"github.com/protocol7/snakes/test/support/cluster"
)

// buildGoImage builds a stand-in for the Go image, whose name follows. Containers get the toolchain and
// its caches from this machine as a volume.
const buildGoImage = `set -e
echo 'volumes=["/srv/go:/go:rbind"]' >> /etc/containers/containers.conf
mkdir -p /srv/golang/root/tmp
cd /srv/golang
cp --parents /bin/sh $(ldd /bin/sh | grep -o '/[^ ]*') root
cat > Dockerfile <<EOF
FROM scratch
COPY root /
ENV PATH=/go/GOROOT/bin GOMODCACHE=/go/GOMODCACHE GOCACHE=/go/GOCACHE GOPROXY=off GOTOOLCHAIN=local
EOF
buildah bud --format docker --isolation chroot -t `

// useRunc selects Docker's runtime, because builds with crun need an unlimited RLIMIT_MEMLOCK. runc needs
// control groups, but the machine may have no controllers for limits.
const useRunc = `set -e
sed -i 's/^cgroups=.*/pids_limit=0/' /etc/containers/containers.conf
printf '[engine]\nruntime="runc"\ncgroup_manager="cgroupfs"\n' >> /etc/containers/containers.conf`

// bootWithCheckout returns a machine that has Podman, a fresh checkout and the Go image.
func bootWithCheckout(t *testing.T) *machine.Machine {
	cluster.NeedPrograms(t, "buildah", "podman", "docker-compose", "runc", "git")
	cluster.TrackSources(t)
	host := func(line string) string {
		cmd := exec.Command("bash", "-o", "pipefail", "-c", line)
		cmd.Dir = root
		output, err := cmd.Output()
		must(t, err)
		return strings.TrimSpace(string(output))
	}
	checkout := t.TempDir()
	host("git ls-files -z --cached --others --exclude-standard | xargs -0 cp --parents -t " + checkout)
	host("go list -deps ./cmd/snakes") // fills the module cache
	mounts := map[string]string{source: checkout}
	for _, name := range []string{"docker-compose", "runc"} {
		mounts["/usr/local/sbin/"+name] = host("command -v " + name)
	}
	for _, name := range []string{"GOROOT", "GOMODCACHE", "GOCACHE"} {
		mounts["/srv/go/"+name] = host("go env " + name)
	}
	m := machine.Boot(t, mounts)
	m.Run(configurePodman)
	m.Run(buildGoImage + goImage(t))
	return m
}

func TestTheBuildFromSourceCopiesNoSecrets(t *testing.T) {
	m := bootWithCheckout(t)
	const inCheckout = "cd " + source + " && "
	m.Run(inCheckout + "mkdir -p cmd/snakes/data9001/keys && echo planted-secret | " +
		"tee secret.txt password cmd/snakes/{ca.key,data9001/keys/greeting} node/shop.token deploy/container/.env")
	m.Run(inCheckout + "buildah bud --isolation chroot --pull-never --target binary -f deploy/container/Dockerfile.source -t builder .")
	builder := m.Run("buildah mount $(buildah from --pull-never builder)")
	if found, _ := m.Try("grep -rl planted-secret " + builder); found != "" { // grep fails without a match
		t.Errorf("the build has copied:\n%s", found)
	}
	// The compiler would not notice that some of the embedded files are missing.
	m.Run(inCheckout + "diff -r node/internal/http/page/files " + builder + "/src/node/internal/http/page/files")
	m.Run(builder + "/usr/bin/snakes version")
}

func TestComposeBuildsAMissingImage(t *testing.T) {
	m := bootWithCheckout(t)
	m.Run(useRunc)
	m.Run(startPodman)
	// Podman has the API of Docker's classic builder, but not that of BuildKit.
	const compose = "cd " + source + " && DOCKER_HOST=unix:///run/compose.sock DOCKER_BUILDKIT=0 " +
		"docker-compose -f deploy/container/compose.yaml "
	m.Run(compose + "up --detach")
	m.Run(compose + "exec -T node1 snakes status --wait alive=3 --timeout 2m")
	m.Run("curl -fsS --retry 5 -X PUT -d hello http://127.0.0.1:9000/greeting")
	if got := m.Run("curl -fsS --retry 5 http://127.0.0.1:9002/greeting"); !strings.HasSuffix(got, "hello") {
		t.Errorf("got %q, want hello", got)
	}
	m.Run(compose + "down")
}
