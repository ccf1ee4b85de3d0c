//go:build linux

package main

import (
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/protocol7/snakes/test/support/release"
)

// rival is a store, or another build of snakes, that snakes is compared with.
type rival struct {
	name      string // of its system
	version   string // empty if this machine does not have it, so that the comparison is left out
	program   string
	newSystem func(dir string) (*system, error)
}

// commitDigits is the length of a commit hash in the results.
const commitDigits = 12

// findRivals returns the rivals that the flags name, in the order of their turns.
func (b *bench) findRivals(ctx context.Context) ([]rival, error) {
	var rivals []rival
	if b.other != "" {
		program, version, err := b.findOther(ctx)
		if err != nil {
			return nil, fmt.Errorf("-other: %w", err)
		}
		rivals = append(rivals, rival{"other", version, program, func(dir string) (*system, error) {
			return newSnakes("other", program, dir, nil)
		}})
	}
	for _, r := range []struct {
		name, program string
		label         string // precedes the version in the output of --version
		newSystem     func(binary, dir string) (*system, error)
	}{
		{"valkey", b.valkey, "Valkey server v=", newValkey},
		{"etcd", b.etcd, "etcd Version: ", newEtcd},
	} {
		if r.program == "" {
			continue
		}
		program, err := exec.LookPath(r.program)
		if err != nil {
			b.logProgress("no %s: the comparison with it is left out", r.program)
			rivals = append(rivals, rival{name: r.name})
			continue
		}
		text, err := exec.CommandContext(ctx, program, "--version").Output()
		if err != nil {
			return nil, fmt.Errorf("%s --version: %w", program, err)
		}
		version := "of unknown version"
		if _, after, found := strings.Cut(string(text), r.label); found {
			version = strings.Fields(after + " ")[0]
		}
		newSystem := func(dir string) (*system, error) { return r.newSystem(program, dir) }
		rivals = append(rivals, rival{r.name, version, program, newSystem})
	}
	return rivals, nil
}

// findOther returns the binary that -other names, and the commit that it was built from. If -other
// names a release or a commit, findOther builds the binary. In a shallow clone that lacks the
// default release, both results are empty and there is no error.
func (b *bench) findOther(ctx context.Context) (program, commit string, err error) {
	if _, err := os.Stat(b.other); err == nil {
		commit, err = readRevision(b.other)
		return b.other, commit, err
	}
	dir := filepath.Join(b.dir, "build")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", "", err
	}
	program, commit, err = release.Build(ctx, b.other, dir)
	if b.other == release.Previous().Version && errors.Is(err, release.ErrNoHistory) {
		b.logProgress("no release %s: the comparison with it is left out (git fetch --unshallow)", b.other)
		return "", "", nil
	}
	return program, commit[:min(len(commit), commitDigits)], err
}

// readRevision returns the commit that a program was built from.
func readRevision(binary string) (string, error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return "", err
	}
	for _, setting := range info.Settings {
		if setting.Key == "vcs.revision" {
			return setting.Value[:min(len(setting.Value), commitDigits)], nil
		}
	}
	return "unknown", nil
}
