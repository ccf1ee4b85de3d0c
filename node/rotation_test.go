package node

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestStatusNamesTheNodeThatAcceptsASecondSecret(t *testing.T) {
	t.Parallel()
	a, file, reload, _ := protectedPair(t)
	c, err := client.New(client.Config{Servers: []string{a.Address()}})
	cluster.Must(t, err)
	defer c.Close()
	warning := func() string {
		views, err := c.Survey(t.Context())
		cluster.Must(t, err)
		problems := verdict.Of(views, time.Now()).Problems
		i := slices.IndexFunc(problems, func(p verdict.Problem) bool { return p.Code == verdict.CodeSecretRotationUnfinished })
		if i < 0 {
			return ""
		}
		return problems[i].What
	}

	writeSecrets(t, file, nodetest.OldSecret, nodetest.NewSecret)
	reload <- os.Interrupt
	await(t, "a warning about node a only", func() bool { return strings.HasSuffix(warning(), " by a.") })
	writeSecrets(t, file, nodetest.OldSecret)
	reload <- os.Interrupt
	await(t, "the end of the warning", func() bool { return warning() == "" })
}
