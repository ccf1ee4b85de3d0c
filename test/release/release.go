package release

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// These commits count as releases as long as there are no tags.
const (
	First  = "e7419cd6368adf99a6da3164fa8c844a75795e73"
	Second = "8d16b80a02bc3e157c4dff8dcf0f53b01869af10"
	Third  = "9b1b01d5ebb57280624a85c2a4bdefd0c58f3f77" // 1.0.0
	Fourth = "2df6070dc8ae9e5c5a2bba3c3cd299c31e7fdb32" // 1.1.0
)

// ErrNoHistory is returned by Before and Build if git does not have the commit, as in a shallow
// clone.
var ErrNoHistory = errors.New("this clone does not have the commit in its history")

// Before returns the commit of the previous release: the last tag v* before this commit, or Fourth
// if there is no tag.
func Before(ctx context.Context) (commit string, err error) {
	if tag, err := runGit(ctx, ".", "describe", "--tags", "--abbrev=0", "--match", "v[0-9]*", "HEAD~1"); err == nil {
		return resolveCommit(ctx, tag)
	}
	return resolveCommit(ctx, Fourth)
}

// Build builds the program from a commit in dir, an existing directory in which it leaves files.
// name is any name that git knows for the commit. Build returns the path of the program and the
// full hash of the commit.
func Build(ctx context.Context, name, dir string) (program, commit string, err error) {
	source, commit, err := Extract(ctx, name, dir)
	if err != nil {
		return "", "", err
	}
	program = filepath.Join(dir, "snakes")
	return program, commit, run(ctx, "go", "build", "-C", source, "-buildvcs=false", "-ldflags", "-X main.version=before", "-o", program, "./cmd/snakes")
}

// Extract writes the source of a commit into a new directory in dir, and returns its path and the
// full hash of the commit.
func Extract(ctx context.Context, name, dir string) (source, commit string, err error) {
	if commit, err = resolveCommit(ctx, name); err != nil {
		return "", "", err
	}
	// git archives only the directory in which it runs
	root, err := runGit(ctx, ".", "rev-parse", "--show-toplevel")
	if err != nil {
		return "", "", err
	}
	archive, source := filepath.Join(dir, "source.tar"), filepath.Join(dir, "source")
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

// resolveCommit returns the full hash of a commit.
func resolveCommit(ctx context.Context, name string) (string, error) {
	commit, err := runGit(ctx, ".", "rev-parse", "--verify", "--quiet", name+"^{commit}")
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, ErrNoHistory)
	}
	return commit, nil
}

func runGit(ctx context.Context, dir string, args ...string) (string, error) {
	output, err := exec.CommandContext(ctx, "git", append([]string{"-c", "safe.directory=*", "-C", dir}, args...)...).Output()
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("git %s: %w: %s", strings.Join(args, " "), err, e.Stderr)
	}
	return strings.TrimSpace(string(output)), err
}
