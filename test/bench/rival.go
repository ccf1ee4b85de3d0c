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

	"github.com/protocol7/snakes/test/release"
)

// rival is a store, or another build of snakes, that snakes is compared with.
type rival struct {
	name      string // of its system
	version   string // empty if this machine does not have it, so that the comparison is left out
	newSystem func(dir string) (*system, error)
}

const (
	// previousRelease is the default of -other.
	previousRelease = "2df6070d"
	// commitDigits is how many digits of a commit the results show.
	commitDigits = 12
)

// findRivals returns the rivals that the flags name, in the order of their turns.
func (b *bench) findRivals(ctx context.Context) ([]rival, error) {
	var rivals []rival
	if b.other != "" {
		program, version, err := b.findOther(ctx)
		if err != nil {
			return nil, fmt.Errorf("-other: %w", err)
		}
		rivals = append(rivals, rival{"other", version, func(dir string) (*system, error) {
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
		{"nats", b.nats, "nats-server: ", newNATS},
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
		rivals = append(rivals, rival{r.name, version, func(dir string) (*system, error) { return r.newSystem(program, dir) }})
	}
	return rivals, nil
}

// findOther returns the program that -other names, and the commit that it was built from. If -other
// names a commit, findOther builds the program. Both are empty if this is a shallow clone without
// the default commit: the user need not have asked for it, so that this is no error.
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
	if b.other == previousRelease && errors.Is(err, release.ErrNoHistory) {
		b.logProgress("no commit %s: the comparison with it is left out (git fetch --unshallow)", previousRelease)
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
