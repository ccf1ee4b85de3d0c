package machine

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// Connect gives machines the addresses 10.0.0.1, 10.0.0.2 and so on in one network. The first has
// the switch.
func Connect(t testing.TB, machines ...*Machine) {
	t.Helper()
	const hub = "hub"
	machines[0].ip("link add "+hub+" type bridge", "link set "+hub+" up", "address add 10.0.0.1/24 dev "+hub)
	for i, m := range machines[1:] {
		port := fmt.Sprint("port", i)
		machines[0].ip(
			fmt.Sprintf("link add %s type veth peer name eth0 netns %d", port, m.init),
			"link set "+port+" master "+hub+" up",
		)
		m.ip(fmt.Sprintf("address add 10.0.0.%d/24 dev eth0", i+2), "link set eth0 up")
	}
}

// ip runs commands of the ip tool in the network of m, but with the process ids of this machine.
func (m *Machine) ip(commands ...string) {
	m.t.Helper()
	cmd := exec.Command("nsenter", "-t", strconv.Itoa(m.init), "-n", "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if output, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("ip %s: %v\n%s", strings.Join(commands, "; "), err, output)
	}
}
