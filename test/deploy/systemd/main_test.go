//go:build e2e || system

package systemd

import (
	"os"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

var must = cluster.Must
