//go:build system

package release

import (
	"cmp"
	"debug/buildinfo"
	"debug/elf"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

const buildAll = "deploy/release/build-all.sh"

func TestATagMustMatchTheVersion(t *testing.T) {
	output, err := exec.Command(filepath.Join(root, buildAll), "v0.0.1", "--check").CombinedOutput()
	if err == nil || !strings.Contains(string(output), "does not match") {
		t.Errorf("got %v: %s", err, output)
	}
}

var built = flag.String("built", "", "check the result of build-all.sh in this directory instead of running it")

// The release workflow runs this test with -built, so it must need no privileges.
func TestOneCommandBuildsAllThatIsPublished(t *testing.T) {
	cluster.NeedPrograms(t, "buildah", "skopeo", "dpkg-deb", "helm")
	version := regexp.MustCompile(`(?m)^## (\S+)`).FindStringSubmatch(read(t, filepath.Join(root, "CHANGELOG.md")))[1]
	out := *built
	if out == "" {
		source := copied(t)
		run(t, source, nil, buildAll, "v"+version)
		out = filepath.Join(source, "dist", "v"+version)
	}
	files := filepath.Join(out, "files")
	if got := run(t, files, nil, "sha256sum", "--check", "SHA256SUMS"); strings.Count(got, ": OK\n") != 10 {
		t.Errorf("got\n%swant six binaries, two packages, the chart and the licences", got)
	}
	name := "ghcr.io/" + strings.ToLower(cmp.Or(os.Getenv("GITHUB_REPOSITORY"), "protocol7/snakes")) + ":" + version
	if got := run(t, files, nil, "helm", "template", "snakes-"+version+".tgz"); !strings.Contains(got, name) {
		t.Errorf("the chart does not use the image %s:\n%s", name, got)
	}
	notes := read(t, filepath.Join(out, "notes.txt"))
	if !strings.Contains(notes, "/blob/v"+version+"/node/docs/upgrades.md") || strings.Contains(notes, "\n## ") {
		t.Errorf("got the notes %.500q, want one section with absolute links", notes)
	}
	for arch, machine := range map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64} {
		unpacked := t.TempDir()
		run(t, files, nil, "dpkg-deb", "--extract", "snakes_"+version+"-1_"+arch+".deb", unpacked)
		image := unpackImage(t, filepath.Join(out, "image"), arch)
		for _, dir := range []string{files, unpacked + "/usr/share/doc/snakes", image + "/usr/share/doc/snakes"} {
			wantLicenses(t, filepath.Join(dir, "LICENSES.txt"), filepath.Join(image, "usr/bin/snakes"))
		}
		for kind, binary := range map[string]string{
			"binary":  filepath.Join(files, "snakes-"+version+"-linux-"+arch),
			"package": filepath.Join(unpacked, "usr/bin/snakes"),
			"image":   filepath.Join(image, "usr/bin/snakes"),
		} {
			t.Run(arch+" "+kind, func(t *testing.T) {
				file, err := elf.Open(binary)
				cluster.Must(t, err)
				defer file.Close()
				if file.Machine != machine {
					t.Fatalf("got a binary for %v", file.Machine)
				}
				if arch == runtime.GOARCH {
					c := cluster.New(t, cluster.Options{Nodes: 1, Binary: binary})
					c.Start()
					cluster.Must(t, c.Node(0).Retry("PUT", "/greeting", "hello").Expect(201))
					cluster.Must(t, c.Node(0).Retry("GET", "/greeting", "").Expect(200, "hello"))
				}
			})
		}
	}
}

// wantLicenses checks that a file has a section for each module that a binary links.
func wantLicenses(t *testing.T, file, binary string) {
	info, err := buildinfo.ReadFile(binary)
	cluster.Must(t, err)
	licenses := read(t, file)
	for _, module := range info.Deps {
		if !strings.Contains(licenses, "\n"+module.Path+" "+module.Version+"\n") {
			t.Errorf("%s lacks %s", file, module.Path)
		}
	}
}

// unpackImage selects the image for an architecture as a pull does, and returns its root directory.
func unpackImage(t *testing.T, images, arch string) string {
	image := t.TempDir()
	run(t, "", nil, "skopeo", "--override-arch", arch, "copy", "dir:"+images, "dir:"+image)
	if config := run(t, "", nil, "skopeo", "inspect", "--config", "--raw", "dir:"+image); !strings.Contains(config, `"Healthcheck"`) {
		t.Errorf("the image for %s has no health check: %s", arch, config)
	}
	var manifest struct{ Layers []struct{ Digest string } }
	cluster.Must(t, json.Unmarshal([]byte(read(t, filepath.Join(image, "manifest.json"))), &manifest))
	dir := t.TempDir()
	for _, layer := range manifest.Layers {
		run(t, image, nil, "tar", "-C", dir, "-xf", strings.TrimPrefix(layer.Digest, "sha256:"))
	}
	return dir
}
