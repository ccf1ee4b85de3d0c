package node

import (
	"fmt"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
)

// sourceVersion is the version of this source tree. It equals the first heading of CHANGELOG.md.
const sourceVersion = "1.16.0"

const (
	modulePath = "github.com/protocol7/snakes"
	// maxVersionBytes is the maximum length of the version string that nodes exchange.
	maxVersionBytes = 32
)

// pseudoVersion matches the timestamp and the revision at the end of a module pseudo-version.
var pseudoVersion = regexp.MustCompile(`[.-][0-9]{14}-([0-9a-f]{12})$`)

// Version returns the version of snakes in this program, which is the default of [Config].Version.
//
// An unmodified tag of the module is that release. Anything else is marked as a source build: 1.5.0+source, or
// 1.5.0+source.e7419cd if the revision is known, so that members that run different commits report different versions.
func Version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = new(debug.BuildInfo)
	}
	return versionOfBuild(info)
}

func versionOfBuild(info *debug.BuildInfo) string {
	var module, revision string
	isModified := false
	if info.Main.Path == modulePath { // otherwise the settings describe the application
		module = info.Main.Version
		isModified = slices.Contains(info.Settings, debug.BuildSetting{Key: "vcs.modified", Value: "true"})
		for _, setting := range info.Settings {
			if setting.Key == "vcs.revision" {
				revision = setting.Value
			}
		}
	}
	for _, dependency := range info.Deps {
		if dependency.Path == modulePath && dependency.Replace == nil {
			module = dependency.Version
		}
	}
	tag, isTag := strings.CutPrefix(module, "v")
	if match := pseudoVersion.FindStringSubmatch(module); match != nil {
		isTag, revision = false, match[1]
	}
	switch {
	case isTag && !isModified && len(tag) <= maxVersionBytes:
		return tag
	case revision == "":
		return sourceVersion + "+source"
	case isModified:
		return fmt.Sprintf("%s+source.%.7s.dirty", sourceVersion, revision)
	}
	return fmt.Sprintf("%s+source.%.7s", sourceVersion, revision)
}
