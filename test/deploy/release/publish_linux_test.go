//go:build system

package release

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// fakeTools replaces the programs that would contact GitHub. They log their calls on descriptor 3.
const fakeTools = `exec 3>&1
skopeo() { echo "skopeo $*" >&3; }
helm() { echo "helm $*" >&3; }
gh() {
  echo "gh $*" >&3
  case $2 in
    list) printf '%s\n' $PUBLISHED ;;
    view) [ -n "$IS_DRAFT" ] ;;
  esac
}
`

func TestPublishingCanBeRepeated(t *testing.T) {
	workflow := read(t, filepath.Join(root, ".github/workflows/release.yml"))
	const start = "run: |\n"
	script := workflow[strings.LastIndex(workflow, start)+len(start):]
	dir := t.TempDir()
	cluster.Must(t, os.WriteFile(filepath.Join(dir, "publish"), []byte(fakeTools+script), 0o600))
	for _, test := range []struct {
		name, published, isDraft     string
		creates, publishes, isNewest bool
	}{
		{"the first release", "", "", true, true, true},
		{"after 1.9.0", "v1.9.0", "", true, true, true},
		{"a fix for an older release", "v1.11.0 v1.9.0", "", true, true, false},
		{"after a failed upload", "v1.9.0", "true", false, true, true},
		{"after a complete run", "v1.10.0 v1.9.0", "", false, false, false},
	} {
		env := []string{"GITHUB_REF_NAME=v1.10.0", "GH_REPO=Owner/Snakes", "PUBLISHED=" + test.published, "IS_DRAFT=" + test.isDraft}
		calls := run(t, dir, env, "bash", "-eo", "pipefail", "publish")
		for call, want := range map[string]bool{
			"gh release create":                 test.creates,
			"gh release upload":                 test.publishes,
			"--draft=false":                     test.publishes,
			"ghcr.io/owner/snakes:1.10.0":       test.publishes,
			"helm push files/snakes-1.10.0.tgz": test.publishes,
			"ghcr.io/owner/snakes:latest":       test.isNewest,
			"--latest=true":                     test.isNewest,
		} {
			if strings.Contains(calls, call) != want {
				t.Errorf("%s: want %q: %t, but got:\n%s", test.name, call, want, calls)
			}
		}
	}
}

// The default is in XDG_RUNTIME_DIR, which a runner may lack.
func TestPublishingGivesSkopeoAFileForItsCredentials(t *testing.T) {
	workflow := read(t, filepath.Join(root, ".github/workflows/release.yml"))
	step := workflow[strings.LastIndex(workflow, "- name: "):]
	if !strings.Contains(step, "skopeo login") || !strings.Contains(step, "REGISTRY_AUTH_FILE: ${{ runner.temp }}/") {
		t.Errorf("the step does not log in with REGISTRY_AUTH_FILE in the runner's temporary directory:\n%s", step)
	}
}
