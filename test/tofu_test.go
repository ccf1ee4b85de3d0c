//go:build e2e

package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// The test uses the backend configuration from the manual. While one apply runs, other clients are
// rejected.
func TestOpenTofuLocksItsState(t *testing.T) {
	tofu, err := exec.LookPath("tofu")
	if err != nil {
		cluster.SkipMissing(t, "this test needs OpenTofu: %v", err)
	}
	t.Parallel()
	c := startWithApplicationToken(t)
	_, text, _ := strings.Cut(readFile(t, "../node/docs/locks.md"), "```hcl\n")
	text, _, _ = strings.Cut(text, "```")
	dir := t.TempDir()
	text = strings.ReplaceAll(text, "http://localhost:9000", "http://"+c.Node(0).Addr()) + `
variable "command" { default = "true" }
resource "terraform_data" "a" {
  provisioner "local-exec" { command = var.command }
}
`
	must(t, os.WriteFile(filepath.Join(dir, "main.tf"), []byte(text), 0o600))
	run := func(args ...string) (output string, err error) {
		cmd := exec.Command(tofu, append(args, "-no-color")...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "CHECKPOINT_DISABLE=1", "TF_IN_AUTOMATION=1")
		cmd.Env = append(cmd.Env, "TF_HTTP_USERNAME=any", "TF_HTTP_PASSWORD="+applicationToken)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := run("init"); err != nil {
		t.Fatalf("init: %v\n%s", err, out)
	}
	// The inner apply runs while the outer one has the lock.
	inner := filepath.Join(dir, "inner")
	out, err := run("apply", "-auto-approve", "-var", "command="+tofu+" plan -no-color > "+inner+" 2>&1; test $? = 1")
	if refused := readFile(t, inner); err != nil || !strings.Contains(refused, "state already locked") || !strings.Contains(refused, "OperationTypeApply") {
		t.Errorf("apply: %v\n%s\nand the one within it:\n%s", err, out, refused)
	}
	if out, err := run("plan", "-detailed-exitcode"); err != nil { // 2: there are changes
		t.Errorf("plan after it: %v\n%s", err, out)
	}
	if out, err := run("destroy", "-auto-approve", "-lock=false"); err != nil {
		t.Errorf("destroy without a lock: %v\n%s", err, out)
	}
}
