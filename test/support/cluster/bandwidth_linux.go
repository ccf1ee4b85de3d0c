package cluster

import (
	"fmt"
	"os/exec"
	"strings"
)

// LimitBandwidth limits the traffic to and from a node to the given Mbit/s each, with a queue of 50 ms. It needs the
// network [Namespaces].
func (c *Cluster) LimitBandwidth(node, mbit int) {
	c.t.Helper()
	ends := map[string]*namespace{fmt.Sprint("port", node): c.network.hub, "eth0": c.network.nodes[node]}
	for device, ns := range ends {
		args := fmt.Sprintf("qdisc add dev %s root tbf rate %dmbit burst 16kb latency 50ms", device, mbit)
		Must(c.t, ns.do(func() error {
			if output, err := exec.Command("tc", strings.Fields(args)...).CombinedOutput(); err != nil {
				return fmt.Errorf("tc %s: %w: %s", args, err, output)
			}
			return nil
		}))
	}
}
