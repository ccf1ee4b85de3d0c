package release

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// ErrNoHistory is returned by Build and Extract if git does not have the commit, as in a shallow
// clone.
var ErrNoHistory = errors.New("this clone does not have the commit in its history")

// Build builds snakes in dir, an existing directory that the caller removes. name is the version
// of a release, or any name that git knows for a commit. Build returns the path of the binary and
// the full hash of the commit. A release reports its version, and any other commit reports "before".
func Build(ctx context.Context, name, dir string) (program, commit string, err error) {
	source, commit, err := Extract(ctx, name, dir)
	if err != nil {
		return "", "", err
	}
	program = filepath.Join(dir, "snakes")
	version := "before"
	if slices.ContainsFunc(All(), func(r Release) bool { return r.Version == name }) {
		version = name
	}
	toolchain, err := Toolchain(ctx, source)
	if err != nil {
		return "", "", err
	}
	err = run(ctx, "env", toolchain, "go", "build", "-C", source, "-buildvcs=false",
		"-ldflags", "-X main.version="+version, "-o", program, "./cmd/snakes")
	return program, commit, err
}

// Toolchain returns the environment variable that selects the Go release named by the go.mod in source. The
// binaries of a release's users were built with it, and may behave differently from those of a later one.
func Toolchain(ctx context.Context, source string) (string, error) {
	text, err := exec.CommandContext(ctx, "go", "mod", "edit", "-json", filepath.Join(source, "go.mod")).Output()
	if err != nil {
		return "", fmt.Errorf("read go.mod in %s: %w", source, err)
	}
	var module struct{ Go, Toolchain string }
	err = json.Unmarshal(text, &module)
	return "GOTOOLCHAIN=" + cmp.Or(module.Toolchain, "go"+module.Go), err
}

// Extract writes the source of a release or commit into a new directory in dir. It returns that
// directory and the full hash of the commit.
func Extract(ctx context.Context, name, dir string) (source, commit string, err error) {
	if commit, err = resolveCommit(ctx, name); err != nil {
		return "", "", err
	}
	// git archive includes only the directory in which it runs.
	root, err := runGit(ctx, ".", "rev-parse", "--show-toplevel")
	if err != nil {
		return "", "", err
	}
	archive := filepath.Join(dir, "source.tar")
	source = filepath.Join(dir, "source")
	if _, err := runGit(ctx, root, "archive", "-o", archive, commit); err != nil {
		return "", "", err
	}
	if err := os.Mkdir(source, 0o755); err != nil {
		return "", "", err
	}
	return source, commit, run(ctx, "tar", "-xf", archive, "-C", source)
}

func run(ctx context.Context, args ...string) error {
	if output, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, output)
	}
	return nil
}

// resolveCommit returns the full hash of a release or commit.
func resolveCommit(ctx context.Context, name string) (string, error) {
	revision := name
	for _, r := range All() {
		if r.Version == name {
			revision = r.Commit
		}
	}
	commit, err := runGit(ctx, ".", "rev-parse", "--verify", "--quiet", revision+"^{commit}")
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, ErrNoHistory)
	}
	return commit, nil
}

func runGit(ctx context.Context, dir string, args ...string) (string, error) {
	options := []string{"-c", "safe.directory=*", "-C", dir}
	output, err := exec.CommandContext(ctx, "git", append(options, args...)...).Output()
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("git %s: %w: %s", strings.Join(args, " "), err, e.Stderr)
	}
	return strings.TrimSpace(string(output)), err
}
