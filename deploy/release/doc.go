// Release builds the files of a release: a binary for each platform, a file with their
// checksums, and LICENSES.txt with the licences and notices of all code that they link.
//
//	go run ./deploy/release [-version X.Y.Z] [-o dist] [-only linux/amd64,linux/arm64] [-licenses]
//
// The binaries are statically linked and contain no paths from the build machine. Builds are
// reproducible as long as the Go version is the same. Use the version in go.mod, or the one that
// "snakes version" prints.
//
// The default version is the first release listed in CHANGELOG.md, or dev if that release has no
// number yet. A Linux binary replaces those of other versions in the output directory.
//
// build-all.sh also builds the packages, the image, the chart and the release notes.
package main
