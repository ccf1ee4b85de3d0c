package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// targets are the systems for which releases are built.
var targets = []string{"darwin/amd64", "darwin/arm64", "linux/amd64", "linux/arm64", "windows/amd64", "windows/arm64"}

// buildEnvironment pins the variables that could change the bytes of a build.
var buildEnvironment = []string{
	"CGO_ENABLED=0",
	"GOFLAGS=-mod=readonly",
	"GOEXPERIMENT=",
	"GOAMD64=v1",
	"GOARM64=v8.0",
	"GOFIPS140=off",
	"GOWORK=off",
}

// validVersion matches the versions that nodes send to each other: 32 bytes at most.
var validVersion = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z.+~-]{0,31}$`)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	version := flag.String("version", "", "version to build (default: the first version in CHANGELOG.md)")
	out := flag.String("o", "dist", "output directory")
	only := flag.String("only", strings.Join(targets, ","), "comma-separated OS/architecture pairs to build for")
	onlyLicenses := flag.Bool("licenses", false, "write only "+licensesFile)
	flag.Parse()
	var err error
	if wanted := strings.Split(*only, ","); *onlyLicenses {
		err = writeLicenses(ctx, *out, wanted)
	} else {
		err = buildRelease(ctx, *version, *out, wanted)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func buildRelease(ctx context.Context, version, out string, wanted []string) error {
	if version == "" {
		changes, err := os.ReadFile("CHANGELOG.md")
		if err != nil {
			return err
		}
		version = latestRelease(string(changes))
	}
	if !validVersion.MatchString(version) {
		return fmt.Errorf("invalid version %q: must be 1 to 32 letters, digits and .+~-", version)
	}
	// Build outside out. If out is in the source tree, new files there would make the later
	// binaries report a modified commit.
	built, err := os.MkdirTemp("", "snakes-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(built)
	var sums bytes.Buffer
	for _, target := range wanted {
		if !slices.Contains(targets, target) {
			return fmt.Errorf("target %q must be one of %s", target, strings.Join(targets, ", "))
		}
		name, err := buildProgram(ctx, version, built, target)
		if err != nil {
			return fmt.Errorf("build for %s: %w", target, err)
		}
		content, err := os.ReadFile(filepath.Join(built, name))
		if err != nil {
			return err
		}
		line := fmt.Sprintf("%x  %s\n", sha256.Sum256(content), name)
		fmt.Print(line)
		sums.WriteString(line)
	}
	if err := os.WriteFile(filepath.Join(built, "SHA256SUMS"), sums.Bytes(), 0o644); err != nil {
		return err
	}
	if err := writeLicenses(ctx, built, wanted); err != nil {
		return err
	}
	if err := removeLinuxBinaries(out, wanted); err != nil {
		return err
	}
	return copyFiles(built, out)
}

// removeLinuxBinaries removes the earlier builds for these targets, because the Dockerfile could select one of them.
func removeLinuxBinaries(dir string, wanted []string) error {
	for _, target := range wanted {
		processor, isLinux := strings.CutPrefix(target, "linux/")
		if !isLinux {
			continue
		}
		names, _ := fs.Glob(os.DirFS(dir), "snakes-*-linux-"+processor) // the pattern is valid
		for _, name := range names {
			if err := os.Remove(filepath.Join(dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyFiles copies the files of a directory into another.
func copyFiles(from, to string) error {
	if err := os.MkdirAll(to, 0o755); err != nil {
		return err
	}
	files, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, file := range files {
		info, err := file.Info()
		if err != nil {
			return err
		}
		content, err := os.ReadFile(filepath.Join(from, file.Name()))
		if err != nil {
			return err
		}
		path := filepath.Join(to, file.Name())
		// Remove the old file first, because a running binary cannot be overwritten.
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.WriteFile(path, content, info.Mode().Perm()); err != nil {
			return err
		}
	}
	return nil
}

var headings = regexp.MustCompile(`(?m)^## (.*)$`)

// latestRelease returns the first release in a changelog, or dev if that has no number yet.
func latestRelease(changes string) string {
	first := headings.FindStringSubmatch(changes)
	if first == nil || !validVersion.MatchString(first[1]) || first[1][0] > '9' {
		return "dev"
	}
	return first[1]
}

// buildProgram builds the binary for one target into the directory out, and returns its file name.
func buildProgram(ctx context.Context, version, out, target string) (string, error) {
	system, processor, _ := strings.Cut(target, "/")
	name := fmt.Sprintf("snakes-%s-%s-%s", version, system, processor)
	if system == "windows" {
		name += ".exe"
	}
	cmd := goCommand(ctx, target, "build", "-trimpath", "-buildvcs=auto",
		"-ldflags", "-s -w -X main.version="+version, "-o", filepath.Join(out, name), "./cmd/snakes")
	if output, err := cmd.CombinedOutput(); err != nil {
		return "", errors.Join(err, errors.New(strings.TrimSpace(string(output))))
	}
	return name, nil
}

// goCommand returns a go command with the settings of a release for one target.
func goCommand(ctx context.Context, target string, args ...string) *exec.Cmd {
	system, processor, _ := strings.Cut(target, "/")
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), append(slices.Clone(buildEnvironment), "GOOS="+system, "GOARCH="+processor)...)
	return cmd
}
