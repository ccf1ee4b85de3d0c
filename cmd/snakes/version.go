package main

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// sourceVersion is the version of this source tree. It equals the first heading of CHANGELOG.md.
const sourceVersion = "1.14.0"

// version is the release number. Release builds set it with -ldflags "-X main.version=1.0.0".
var version string

// maxReleaseBytes is the maximum length of the version string that nodes exchange.
const maxReleaseBytes = 32

// build describes what the program was built from.
type build struct {
	Version  string `json:"version"`
	Revision string `json:"revision"` // of the source; empty if the build did not record it
	Modified bool   `json:"modified"` // the source had uncommitted changes
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func readBuild() build {
	b := build{Version: version, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = new(debug.BuildInfo)
	}
	for _, setting := range info.Settings {
		switch setting.Key {
		case "vcs.revision":
			b.Revision = setting.Value
		case "vcs.modified":
			b.Modified = setting.Value == "true"
		}
	}
	b.Version = cmp.Or(b.Version, b.versionOfModule(info.Main.Version))
	return b
}

// pseudoVersion matches the timestamp and the revision at the end of a module pseudo-version.
var pseudoVersion = regexp.MustCompile(`[.-][0-9]{14}-([0-9a-f]{12})$`)

// versionOfModule returns the version of a build that is not a release build, given the version that
// Go has recorded for the main module. An unmodified tag, as in "go install MODULE@v1.5.0", is that
// release. Anything else is marked as a source build: 1.5.0+source, or 1.5.0+source.e7419cd if the
// revision is known, so that members that run different commits report different versions.
func (b build) versionOfModule(module string) string {
	tag, isTag := strings.CutPrefix(module, "v")
	revision := b.Revision
	if match := pseudoVersion.FindStringSubmatch(module); match != nil {
		isTag, revision = false, match[1]
	}
	switch {
	case isTag && !b.Modified && len(tag) <= maxReleaseBytes:
		return tag
	case revision == "":
		return sourceVersion + "+source"
	case b.Modified:
		return fmt.Sprintf("%s+source.%.7s.dirty", sourceVersion, revision)
	}
	return fmt.Sprintf("%s+source.%.7s", sourceVersion, revision)
}

// releaseName returns the version string that is shown to users and other nodes.
func releaseName() string { return readBuild().Version }

// String returns the line that 'snakes version' prints.
func (b build) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "snakes %s", b.Version)
	if b.Revision != "" {
		fmt.Fprintf(&text, ", revision %.12s", b.Revision)
		if b.Modified {
			text.WriteString(" and changes")
		}
	}
	fmt.Fprintf(&text, ", %s, %s", b.Go, b.Platform)
	return text.String()
}

func (r *remoteCommands) newVersionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print version and build information",
		Long: "Prints the version, source revision, Go version and platform. " +
			"With -o json, it prints them as JSON.",
		Example:     "  snakes version\n  snakes version -o json",
		Annotations: localWithFormats,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return r.printResult(readBuild(), readBuild().String()+"\n")
		},
	}
}

// addVersionFlag adds --version to root, as an equivalent of the version command.
func addVersionFlag(root, version *cobra.Command) {
	given := root.Flags().Bool("version", false, "print version and build information")
	run := root.RunE
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if !*given {
			return run(cmd, args)
		}
		if err := rejectClientFlags(cmd, "output"); err != nil {
			return err
		}
		return version.RunE(cmd, args)
	}
}
