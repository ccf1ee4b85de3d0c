package release

import (
	_ "embed"
	"strings"
)

//go:embed releases.txt
var list string

// Release is one line of releases.txt.
type Release struct {
	Version string // for example "1.2.0" or "preview-1"
	Commit  string // the full hash
}

// LastOrdinary is the version of the last release whose Redis databases could consist of plain keys.
const LastOrdinary = "1.13.0"

// All returns the releases, oldest first.
func All() []Release {
	var releases []Release
	for line := range strings.Lines(list) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		version, commit, _ := strings.Cut(strings.TrimSpace(line), " ")
		releases = append(releases, Release{version, commit})
	}
	return releases
}

// Previous returns the latest release, which precedes the code under test.
func Previous() Release {
	releases := All()
	return releases[len(releases)-1]
}

// Older returns the releases before Previous, oldest first.
func Older() []Release {
	releases := All()
	return releases[:len(releases)-1]
}
