//go:build e2e

package ui

import (
	"os"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestMain(m *testing.M) {
	code := cluster.Main(m)
	closeBrowser()
	os.Exit(code)
}

var must = cluster.Must
