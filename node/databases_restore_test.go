package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestTheStatusReportsAnUnfinishedRestore(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := b.NewClient(t, "")
	var view client.Members
	reports := func(want ...int) func() bool {
		return func() bool {
			var err error
			view, err = c.Members(t.Context())
			return err == nil && slices.Equal(view.RestoringDatabases, want)
		}
	}
	for _, resolve := range []func(*admin.Restore) error{
		func(r *admin.Restore) error { return r.Finish(t.Context(), nil, false) },
		func(*admin.Restore) error { return c.DropDatabase(t.Context(), 9, true) },
	} {
		restore, err := a.databases.Recovery.BeginRestore(t.Context(), 9, false)
		if err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the report of the restore", reports(9))
		if metrics := b.Ask(t, "GET", "/-/metrics", ""); !strings.Contains(metrics, `snakes_atomic_unavailable{db="9"} 1`) {
			t.Error("the metrics do not report that the database is unavailable")
		}
		if got := api.RestrictView(view, token.Grant{Role: token.Write, Prefix: "2/"}).RestoringDatabases; got != nil {
			t.Errorf("a token for database 2 sees %v", got)
		}
		if err := resolve(restore); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the end of the report", reports())
	}
}
