//go:build !linux

package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "bench: requires Linux, because it reads /proc and pauses processes with signals")
	os.Exit(1)
}
