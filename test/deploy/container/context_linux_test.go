//go:build system

package container

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// listArchive returns the names of the files in a tar archive, which may be compressed.
func listArchive(body io.Reader) (names []string, err error) {
	buffered := bufio.NewReader(body)
	body = buffered
	if magic, _ := buffered.Peek(2); bytes.Equal(magic, []byte{0x1f, 0x8b}) {
		if body, err = gzip.NewReader(buffered); err != nil {
			return nil, err
		}
	}
	for archive := tar.NewReader(body); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return names, nil
		} else if err != nil {
			return nil, err
		}
		if header.Typeflag == tar.TypeReg {
			names = append(names, header.Name)
		}
	}
}

// sentByCompose returns the files of a checkout that Compose without buildx sends to the daemon.
func sentByCompose(t *testing.T, checkout string) []string {
	sent := make(chan []string, 1)
	daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.44")
		if strings.HasSuffix(r.URL.Path, "/build") {
			names, err := listArchive(r.Body)
			if err != nil {
				t.Errorf("read the build context: %v", err)
			}
			sent <- names
		}
		if !strings.HasSuffix(r.URL.Path, "/_ping") {
			http.Error(w, "this daemon has no images, and builds none", http.StatusNotFound)
		}
	}))
	defer daemon.Close()
	cmd := exec.Command("docker-compose", "-f", filepath.Join(checkout, "deploy/container/compose.yaml"), "build")
	cmd.Env = []string{"HOME=" + t.TempDir(), "DOCKER_BUILDKIT=0", "DOCKER_HOST=tcp://" + daemon.Listener.Addr().String()}
	output, err := cmd.CombinedOutput()
	if len(sent) == 0 {
		t.Fatalf("Compose has not started a build: %v\n%s", err, output)
	}
	return <-sent
}

func TestComposeSendsTheInputsOfBothDockerfilesAndNoSecrets(t *testing.T) {
	cluster.NeedPrograms(t, "docker-compose")
	inputs := strings.Fields(`go.mod go.sum LICENSE cmd/snakes/main.go deploy/release/main.go disk/index/doc.go
		membership/doc.go replication/doc.go node/docs/reference/api.md node/internal/http/page/files/index.html
		deploy/container/data/README deploy/container/Dockerfile deploy/container/Dockerfile.source
		dist/snakes-1.0.0-linux-amd64 dist/LICENSES.txt`)
	secrets := strings.Fields(`secret.txt tokens.txt password .env .git/config data/keys/greeting dist/secret.txt
		cmd/snakes/ca.key cmd/snakes/data9001/keys/greeting node/shop.token deploy/container/.env`)
	checkout := t.TempDir()
	write := func(name, text string) {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(checkout, name)), 0o755))
		must(t, os.WriteFile(filepath.Join(checkout, name), []byte(text), 0o644))
	}
	for _, name := range slices.Concat(inputs, secrets) {
		write(name, "")
	}
	for _, name := range []string{".dockerignore", "deploy/container/compose.yaml", "deploy/container/Dockerfile.source"} {
		write(name, readSource(t, name))
	}

	sent := sentByCompose(t, checkout)
	for _, name := range slices.Concat(inputs, secrets) {
		if got, want := slices.Contains(sent, name), slices.Contains(inputs, name); got != want {
			t.Errorf("%s was sent: got %t, want %t", name, got, want)
		}
	}
}
