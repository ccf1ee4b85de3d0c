package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// licensesFile has the licences and notices of snakes and of all code that its binaries link.
const licensesFile = "LICENSES.txt"

var (
	licenseName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|unlicense)\b`)
	noticeName  = regexp.MustCompile(`(?i)^(notice|patents)\b`)
)

// component is a module, or the standard library.
type component struct {
	name   string
	source string // the URL of its source code, or empty for snakes
	root   string
}

// listedPackage is the part of the output of go list that locates the licences of a package.
type listedPackage struct {
	Dir, ImportPath string
	Module          *struct{ Path, Version, Dir string } // nil in the standard library
}

func (p listedPackage) component() component {
	switch m := p.Module; {
	case m == nil:
		root := strings.TrimSuffix(p.Dir, filepath.FromSlash("/src/"+p.ImportPath))
		return component{"The Go runtime and standard library", "https://go.dev/dl/", root}
	case m.Version == "":
		return component{name: m.Path, root: m.Dir}
	default:
		return component{m.Path + " " + m.Version, "https://pkg.go.dev/" + m.Path + "@" + m.Version, m.Dir}
	}
}

// writeLicenses writes the licences for the binaries of the wanted targets into the directory out.
func writeLicenses(ctx context.Context, out string, wanted []string) error {
	var packages []listedPackage
	for _, target := range wanted {
		cmd := goCommand(ctx, target, "list", "-deps", "-json=Dir,ImportPath,Module", "./cmd/snakes")
		cmd.Stderr = os.Stderr
		output, err := cmd.Output()
		for in := json.NewDecoder(bytes.NewReader(output)); err == nil && in.More(); {
			var p listedPackage
			err = in.Decode(&p)
			packages = append(packages, p)
		}
		if err != nil {
			return fmt.Errorf("list the packages for %s: %w", target, err)
		}
	}
	text, err := formatLicenses(packages)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(out, licensesFile), []byte(text), 0o644)
}

// formatLicenses returns the licences in the directory of each package and in those above it, up to its module.
func formatLicenses(packages []listedPackage) (string, error) {
	dirs := make(map[component][]string)
	for _, p := range packages {
		c := p.component()
		dirs[c] = append(dirs[c], c.root)
		for dir := p.Dir; len(dir) > len(c.root) && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			dirs[c] = append(dirs[c], dir)
		}
	}
	var text strings.Builder
	text.WriteString("These are the licences and notices of snakes and of the software that it includes.\n")
	bySource := func(a, b component) int { return cmp.Compare(a.source, b.source) }
	for _, c := range slices.SortedFunc(maps.Keys(dirs), bySource) {
		fmt.Fprintf(&text, "\n%s\n%s\n", strings.Repeat("=", 80), c.name)
		if c.source != "" { // the MPL requires this
			fmt.Fprintf(&text, "Its unmodified source code is available through %s\n", c.source)
		}
		if err := c.appendFiles(&text, slices.Compact(slices.Sorted(slices.Values(dirs[c])))); err != nil {
			return "", fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return text.String(), nil
}

// appendFiles appends the distinct licences and notices in dirs. It fails if there is no licence.
func (c component) appendFiles(text *strings.Builder, dirs []string) error {
	seen := make(map[string]bool)
	hasLicense := false
	for _, dir := range dirs {
		files, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, file := range files {
			name := file.Name()
			isLicense := licenseName.MatchString(file.Name())
			if file.IsDir() || filepath.Ext(name) == ".go" || !isLicense && !noticeName.MatchString(name) {
				continue
			}
			path := filepath.Join(dir, name)
			content, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			if !seen[string(content)] {
				fmt.Fprintf(text, "\n--- %s ---\n\n%s", filepath.ToSlash(path[len(c.root)+1:]), content)
			}
			seen[string(content)] = true
			hasLicense = hasLicense || isLicense
		}
	}
	if !hasLicense {
		return fmt.Errorf("%s has no licence file", c.root)
	}
	return nil
}
