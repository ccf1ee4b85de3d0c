// Command vet runs the checks of go vet, for the system that GOOS and GOARCH name.
//
// It reads all imported packages as source. go vet has them compiled first, which takes minutes for
// each system. The checks are those of golang.org/x/tools in go.mod, so they may find more than
// go vet does. .ci/run uses it for macOS and Windows:
//
//	go -C .ci/vet install && GOOS=windows vet ./...
package main
