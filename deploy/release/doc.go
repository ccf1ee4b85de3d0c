// Release builds the files of a release: a binary for each platform, and a file with their
// checksums.
//
//	go run ./deploy/release [-version X.Y.Z] [-o dist] [-only linux/amd64,linux/arm64]
//
// The binaries are statically linked and contain no paths from the build machine. Builds are
// reproducible as long as the Go version is the same. Use the version in go.mod, or the one that
// "snakes version" prints.
//
// The default version is the first release listed in CHANGELOG.md, or dev if that release has no
// number yet. A Linux binary replaces those of other versions in the output directory.
//
// build-all.sh also builds the packages, the image and the release notes.
package main
