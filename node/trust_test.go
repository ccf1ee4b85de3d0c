package node

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"testing"

	"github.com/protocol7/snakes/node/internal/service/sentinel"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestAMemberWithOtherTLSSettingsIsNotTheSentinelMaster(t *testing.T) {
	t.Parallel()
	current, _ := nodetest.NewCA(t)
	old, _ := nodetest.NewCA(t)
	for name, files := range map[string][]string{
		"another CA":    {old, current, current},
		"no TLS":        {"", current, current},
		"TLS only here": {current, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var nodes []*running
			cfg := Config{Bind: loopback, SecretFile: nodetest.SecretFile(t, nodetest.OldSecret)}
			for i, file := range files {
				cfg.Name, cfg.TLSCAKey = fmt.Sprint("n", i), file
				nodes = append(nodes, run(t, cfg))
				cfg.Join = []string{nodes[0].Address()}
			}
			for _, n := range nodes {
				nodetest.Await(t, "three members", func() bool { return n.status.Ready() == nil && n.status.View().Alive == 3 })
			}
			odd := nodes[0] // the most senior member
			isPassedOver := func() bool {
				if odd.status.Ready() != nil || odd.settings.TrustAdvice() == "" || odd.sentinelHealth() != sentinel.Degraded {
					return false
				}
				master, err := nodes[1].elector.Master()
				return err == nil && master.ID != odd.id
			}
			nodetest.Await(t, "another master", isPassedOver)
			nodes[2].Stop(t)()
			nodetest.Await(t, "another master while a member is down", func() bool { return odd.status.View().Alive == 2 && isPassedOver() })

			before := odd.connections.FailedHandshakes.Load()
			if _, err := tls.Dial("tcp", odd.Address(), &tls.Config{RootCAs: x509.NewCertPool()}); err == nil {
				t.Fatal("a client without roots has accepted the node")
			}
			nodetest.Await(t, "the failed handshake", func() bool { return odd.connections.FailedHandshakes.Load() > before })
		})
	}
}
