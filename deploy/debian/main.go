package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"time"
)

// nfpm is the tool that builds the package. It is not in go.mod, because snakes does not import it
// and it needs hundreds of modules.
const nfpm = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.45.2"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	version := flag.String("version", "", "version to build (default: the first version in CHANGELOG.md)")
	arch := flag.String("arch", "amd64", "architecture: amd64 or arm64")
	out := flag.String("o", "dist", "output directory")
	flag.Parse()
	if err := buildPackage(ctx, *version, *arch, *out); err != nil {
		fmt.Fprintln(os.Stderr, "debian:", err)
		os.Exit(1)
	}
}

func buildPackage(ctx context.Context, version, arch, out string) error {
	files, err := os.MkdirTemp("", "snakes-debian-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(files)
	_, err = runCommand(ctx, nil, "go", "run", "./deploy/release",
		"-version", version, "-only", "linux/"+arch, "-o", files)
	if err != nil {
		return err
	}
	built, err := filepath.Glob(filepath.Join(files, "snakes-*-linux-"+arch))
	if err != nil {
		return err
	}
	if len(built) != 1 {
		return fmt.Errorf("built %q, want one binary", built)
	}
	version = strings.TrimSuffix(strings.TrimPrefix(filepath.Base(built[0]), "snakes-"), "-linux-"+arch)
	if err := os.Rename(built[0], filepath.Join(files, "snakes")); err != nil {
		return err
	}
	at, err := commitTime(ctx)
	if err != nil {
		return err
	}
	number := version
	if number == "dev" {
		number = "0.0.0-dev"
	}
	if err := writeDocuments(ctx, files, number, at); err != nil {
		return err
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	environment := []string{
		"FILES=" + files,
		"VERSION=" + number,
		"PROCESSOR=" + arch,
		fmt.Sprintf("SOURCE_DATE_EPOCH=%d", at.Unix()),
	}
	output, err := runCommand(ctx, environment,
		"go", "run", nfpm, "package", "--packager", "deb", "--config", "deploy/debian/nfpm.yaml", "--target", out)
	fmt.Print(string(output))
	return err
}

// commitTime returns the time of the commit, which all files in the package get. A source archive
// has no history, but git gives its files that time.
func commitTime(ctx context.Context) (time.Time, error) {
	if _, err := os.Stat(".git"); errors.Is(err, os.ErrNotExist) {
		info, err := os.Stat("CHANGELOG.md")
		if err != nil {
			return time.Time{}, err
		}
		return info.ModTime().UTC(), nil
	}
	output, err := runCommand(ctx, nil, "git", "log", "-1", "--format=%ct")
	if err != nil {
		return time.Time{}, err
	}
	var seconds int64
	if _, err := fmt.Sscan(string(output), &seconds); err != nil {
		return time.Time{}, fmt.Errorf("time of the commit: %w", err)
	}
	return time.Unix(seconds, 0).UTC(), nil
}

// writeDocuments writes the manual pages, completions and changelogs.
func writeDocuments(ctx context.Context, files, version string, at time.Time) error {
	pages := filepath.Join(files, "man")
	_, err := runCommand(ctx, nil, "go", "run", "-ldflags", "-X main.version="+version, "./cmd/snakes", "man", pages)
	if err != nil {
		return err
	}
	written, err := os.ReadDir(pages)
	if err != nil {
		return err
	}
	for _, page := range written {
		path := filepath.Join(pages, page.Name())
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := errors.Join(writeGzip(path+".gz", content), os.Remove(path)); err != nil {
			return err
		}
	}
	for shell, name := range map[string]string{"bash": "snakes.bash", "zsh": "_snakes", "fish": "snakes.fish"} {
		script, err := runCommand(ctx, nil, "go", "run", "./cmd/snakes", "completion", shell)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(files, name), script, 0o644); err != nil {
			return err
		}
	}
	changes, err := os.ReadFile("CHANGELOG.md")
	if err != nil {
		return err
	}
	debian := fmt.Sprintf("snakes (%s-1) unstable; urgency=medium\n\n"+
		"  * See changelog.gz.\n\n"+
		" -- The snakes authors <snakes@protocol7.com>  %s\n",
		strings.Replace(version, "-", "~", 1), at.Format(time.RFC1123Z))
	return errors.Join(
		writeGzip(filepath.Join(files, "changelog.gz"), changes),
		writeGzip(filepath.Join(files, "changelog.Debian.gz"), []byte(debian)),
	)
}

// writeGzip writes content to a file, compressed as by gzip -9n.
func writeGzip(path string, content []byte) error {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level is valid
	_, err := w.Write(content)
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	return os.WriteFile(path, b.Bytes(), 0o644)
}

// runCommand runs a program and returns its standard output.
func runCommand(ctx context.Context, environment []string, name string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), environment...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("%s %s: %w\n%s%s", name, strings.Join(args, " "), err, stdout.Bytes(), stderr.Bytes())
	}
	return stdout.Bytes(), nil
}
