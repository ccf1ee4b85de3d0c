// Package smoke runs the quick start of README.md with any build of snakes, including a crash and a restart.
//
// It needs no shell, curl, redis-cli or root, so it runs on every platform that has a binary. By default, it builds
// one from the source:
//
//	go test -tags e2e ./test/smoke
//	go test -tags e2e ./test/smoke -binary /path/to/snakes
//	go test -tags e2e ./test/smoke -binary /path/to/snakes-arm64 -emulator qemu-aarch64-static
//
// The system tier builds the binary for Linux on arm64, and runs it under that emulator.
package smoke
