package node

import (
	"fmt"
	"testing"

	"github.com/protocol7/snakes/node/internal/cluster/settings"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
)

func TestSettingsReportSANsAndAnIgnoredBootstrapExpect(t *testing.T) {
	for want, cfg := range map[string]Config{
		`[]string(nil) true`:                  {BootstrapExpect: 3},
		`[]string{} false`:                    {TLSCAKey: "ca.key", BootstrapExpect: 3, Join: []string{"db1"}},
		`[]string{"::1", "lb.example"} false`: {TLSCAKey: "ca.key", TLSSANs: []string{"LB.example., [0::1]", "lb.example"}},
	} {
		s := settings.Parse(string(wire.EncodeLine(cfg.settings(nil))))
		if got := fmt.Sprintf("%#v %t", s.SANs, s.BootstrapExpectIgnored); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
