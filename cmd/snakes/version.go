package main

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node"
)

// version is the release number. Release builds set it with -ldflags "-X main.version=1.0.0".
var version string

// build describes what the program was built from.
type build struct {
	Version  string `json:"version"`
	Revision string `json:"revision"` // of the source; empty if the build did not record it
	Modified bool   `json:"modified"` // the source had uncommitted changes
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func readBuild() build {
	b := build{Version: releaseName(), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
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
	return b
}

// releaseName returns the version string that is shown to users and other nodes.
func releaseName() string { return cmp.Or(version, node.Version()) }

// String returns the line that 'snakes version' prints.
func (b build) String() string {
	text := "snakes " + b.Version
	if b.Revision != "" {
		text += fmt.Sprintf(", revision %.12s", b.Revision)
		if b.Modified {
			text += " and changes"
		}
	}
	return text + ", " + b.Go + ", " + b.Platform
}

func (r *remoteCommands) newVersionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print version and build information",
		Long: "Prints the version, source revision, Go version and platform. " +
			"With -o json, it prints them as JSON.",
		Example:     "  snakes version\n  snakes version -o json",
		Annotations: localWithFormats,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return r.console().PrintResult(readBuild(), readBuild().String()+"\n")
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
