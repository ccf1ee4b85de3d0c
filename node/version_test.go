package node

import (
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"testing"
)

func TestSourceBuildsShowTheVersion(t *testing.T) {
	const revision = "e7419cd6368adf99a6da3164fa8c844a75795e73"
	const source = sourceVersion + "+source"
	built := func(path, module, revision string, isModified bool, deps ...*debug.Module) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Path: path, Version: module}, Deps: deps, Settings: []debug.BuildSetting{
			{Key: "vcs.revision", Value: revision}, {Key: "vcs.modified", Value: strconv.FormatBool(isModified)},
		}}
	}
	command := func(module, revision string, isModified bool) *debug.BuildInfo {
		return built(modulePath, module, revision, isModified)
	}
	embedded := func(module string, replacement *debug.Module) *debug.BuildInfo {
		return built("example.com/app", "v7.0.0", "0123456789abcdef", true,
			&debug.Module{Path: modulePath, Version: module, Replace: replacement},
			&debug.Module{Path: "example.com/library", Version: "v8.0.0"})
	}
	for _, test := range []struct {
		build *debug.BuildInfo
		want  string
	}{
		{new(debug.BuildInfo), source},
		{command("(devel)", "", false), source},
		{command("(devel)", revision, false), source + ".e7419cd"},
		{command("v0.0.0-20261221005919-e7419cd6368a", "", false), source + ".e7419cd"},
		{command("v1.2.4-0.20261221005919-e7419cd6368a", revision, false), source + ".e7419cd"},
		{command("v0.0.0-20261221005919-e7419cd6368a+dirty", revision, true), source + ".e7419cd.dirty"},
		{command("v1.0.0+dirty", revision, true), source + ".e7419cd.dirty"},
		{command("v1.0.0-with-a-name-that-does-not-fit-into-gossip", "", false), source},
		{command("v1.0.0", "", false), "1.0.0"},
		{command("v1.1.0-rc.1", revision, false), "1.1.0-rc.1"},
		{embedded("v1.0.0", nil), "1.0.0"},
		{embedded("v0.0.0-20261221005919-e7419cd6368a", nil), source + ".e7419cd"},
		{embedded("v1.0.0", &debug.Module{Path: "../snakes"}), source},
	} {
		if got := versionOfBuild(test.build); got != test.want || len(got) > maxVersionBytes {
			t.Errorf("%v: got %q, want %q in at most %d bytes", test.build, got, test.want, maxVersionBytes)
		}
	}
}

func TestEmbeddedNodeReportsItsVersion(t *testing.T) {
	t.Parallel()
	m, err := startReady(t, Config{}).Client().Members(t.Context())
	if err != nil || m.Members[0].Version != Version() {
		t.Errorf("got %+v and %v, want version %s", m.Members, err, Version())
	}
}

func TestSourceVersionIsTheFirstHeadingOfTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if got := regexp.MustCompile(`(?m)^## \S*`).Find(changelog); string(got) != "## "+sourceVersion {
		t.Errorf("the first heading of CHANGELOG.md is %q, but sourceVersion is %s", got, sourceVersion)
	}
}
