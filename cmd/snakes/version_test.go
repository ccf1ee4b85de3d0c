package main

import (
	"os"
	"regexp"
	"testing"
)

func TestSourceBuildsShowTheVersion(t *testing.T) {
	const revision = "e7419cd6368adf99a6da3164fa8c844a75795e73"
	const source = sourceVersion + "+source"
	for _, test := range []struct {
		module string
		build  build
		want   string
	}{
		{"", build{}, source},
		{"(devel)", build{}, source},
		{"(devel)", build{Revision: revision}, source + ".e7419cd"},
		{"v0.0.0-20261221005919-e7419cd6368a", build{}, source + ".e7419cd"},
		{"v1.2.4-0.20261221005919-e7419cd6368a", build{Revision: revision}, source + ".e7419cd"},
		{"v0.0.0-20261221005919-e7419cd6368a+dirty", build{Revision: revision, Modified: true}, source + ".e7419cd.dirty"},
		{"v1.0.0+dirty", build{Revision: revision, Modified: true}, source + ".e7419cd.dirty"},
		{"v1.0.0-with-a-name-that-does-not-fit-into-gossip", build{}, source},
		{"v1.0.0", build{}, "1.0.0"},
		{"v1.1.0-rc.1", build{Revision: revision}, "1.1.0-rc.1"},
	} {
		if got := test.build.versionOfModule(test.module); got != test.want || len(got) > maxReleaseBytes {
			t.Errorf("%q, %+v: got %q, want %q in at most %d bytes", test.module, test.build, got, test.want, maxReleaseBytes)
		}
	}
}

func TestSourceVersionIsTheFirstHeadingOfTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if got := regexp.MustCompile(`(?m)^## \S*`).Find(changelog); string(got) != "## "+sourceVersion {
		t.Errorf("the first heading of CHANGELOG.md is %q, but sourceVersion is %s", got, sourceVersion)
	}
}
