package verdict

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestSettingsThatCanLockClientsOutAreWarnings(t *testing.T) {
	sans := func(hosts ...string) client.Settings { return client.Settings{SANs: append([]string{}, hosts...)} }
	for name, row := range map[string]struct {
		settings [3]client.Settings
		advice   string // empty: no warning
	}{
		"a missing name":   {[3]client.Settings{sans("a", "lb"), sans("lb"), sans()}, "--tls-san lb."},
		"own names":        {[3]client.Settings{sans("a"), sans("b"), sans()}, ""},
		"an older release": {[3]client.Settings{sans("lb"), sans("lb"), {}}, ""},
		"another CA":       {[3]client.Settings{{CA: "1"}, {CA: "1"}, {CA: "2"}}, "(ca.key)"},
		"no CA":            {[3]client.Settings{{CA: "1"}, {CA: "1"}, {}}, "restart c with"},
		"no --join":        {[3]client.Settings{{BootstrapExpectIgnored: true}}, "in --join"},
	} {
		all := fleet("a:+++|w", "b:+++|w", "c:+++|w")
		for i := range all {
			all[i].Members.Members[i].Settings = &row.settings[i]
		}
		got := Of(all, now)
		isReported := len(got.Problems) == 1 && strings.Contains(got.Problems[0].Do, row.advice)
		if got.Word != OK || isReported != (row.advice != "") || len(got.Problems) > 1 {
			t.Errorf("%s: got %+v, want the advice %q", name, got, row.advice)
		}
	}
}
