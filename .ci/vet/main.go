// Command vet runs the checks of go vet, for the system that GOOS and GOARCH name.
//
// It reads all imported packages as source. go vet has them compiled first, which takes minutes for
// each system.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
