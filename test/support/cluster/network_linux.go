package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// unusedMAC is a MAC address that no interface has, so packets to it are silently lost.
const unusedMAC = "02:00:00:00:00:00"

// virtualNetwork consists of one network namespace for the bridge, and one for each node. The
// namespaces are anonymous, so the kernel removes each when its last process and file descriptor
// are gone.
type virtualNetwork struct {
	hub   *namespace
	nodes []*namespace
	cut   map[[2]int]bool // pairs (from, to) whose packets are dropped
	relay *relay          // replaces the bridge, unless it is nil
}

// namespace is a network stack, which exists as long as its file is open.
type namespace struct {
	file *os.File
}

// newVirtualNetwork creates the bridge, or the relay for Relayed. Its error names the missing
// requirement.
func newVirtualNetwork(n Network) (*virtualNetwork, error) {
	if _, err := exec.LookPath("ip"); err != nil {
		return nil, fmt.Errorf("the ip command of iproute2: %w", err)
	}
	hub, err := newNamespace()
	if err != nil {
		return nil, fmt.Errorf("network namespaces (they need root): %w", err)
	}
	if n == Relayed {
		return &virtualNetwork{hub: hub, relay: newRelay(1)}, nil
	}
	if err := hub.ip("link add hub type bridge", "link set hub up"); err != nil {
		return nil, errors.Join(fmt.Errorf("a bridge in a network namespace: %w", err), hub.file.Close())
	}
	return &virtualNetwork{hub: hub, cut: make(map[[2]int]bool)}, nil
}

// addNode creates the namespace of the next node, connects it, and returns it with its address. All
// clusters use the same addresses, because they cannot reach each other.
func (w *virtualNetwork) addNode() (*namespace, string, error) {
	i := len(w.nodes)
	if i >= 250 {
		return nil, "", errors.New("no more than 250 nodes in namespaces")
	}
	ns, err := newNamespace()
	if err != nil {
		return nil, "", err
	}
	w.nodes = append(w.nodes, ns)
	address := nodeAddress(i)
	if w.relay != nil {
		err = w.relay.addDevice(ns)
	} else {
		err = w.hub.ip(
			fmt.Sprintf("link add port%d type veth peer name eth0 netns /proc/%d/fd/%d", i, os.Getpid(), ns.file.Fd()),
			fmt.Sprintf("link set port%d master hub up", i),
		)
	}
	if err != nil {
		return nil, "", err
	}
	return ns, address, ns.ip("link set lo up", "addr add "+address+"/24 dev eth0", "link set eth0 up")
}

func nodeAddress(i int) string { return fmt.Sprintf("10.77.0.%d", i+1) }

// block drops the packets from one node to another. It gives the sender a wrong, permanent entry in
// its neighbour table, because a rejecting route would make connections fail instead of time out.
func (w *virtualNetwork) block(from, to int) error {
	if w.relay != nil {
		w.relay.shape(from, to, Link{Loss: 1})
		return nil
	}
	pair := [2]int{from, to}
	if w.cut[pair] {
		return nil
	}
	w.cut[pair] = true
	return w.nodes[from].ip("neigh replace " + nodeAddress(to) + " lladdr " + unusedMAC + " nud permanent dev eth0")
}

// shape sets the faults of the link from one node to another. It needs a relay.
func (w *virtualNetwork) shape(from, to int, how Link) { w.relay.shape(from, to, how) }

// heal undoes block and shape.
func (w *virtualNetwork) heal() error {
	var errs []error
	for pair := range w.cut {
		errs = append(errs, w.nodes[pair[0]].ip("neigh del "+nodeAddress(pair[1])+" dev eth0"))
	}
	clear(w.cut)
	if w.relay != nil {
		w.relay.heal()
	}
	return errors.Join(errs...)
}

// close closes the namespaces. The kernel removes those without a process.
func (w *virtualNetwork) close() error {
	errs := []error{w.hub.file.Close()}
	if w.relay != nil {
		errs = append(errs, w.relay.close())
	}
	for _, ns := range w.nodes {
		errs = append(errs, ns.file.Close())
	}
	return errors.Join(errs...)
}

func newNamespace() (*namespace, error) {
	type result struct {
		file *os.File
		err  error
	}
	made := make(chan result, 1)
	go func() {
		// Never unlock the thread. It is in the new namespace, and must exit with this goroutine.
		runtime.LockOSThread()
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			made <- result{err: os.NewSyscallError("unshare", err)}
			return
		}
		file, err := os.Open(ownNamespace)
		made <- result{file, err}
	}()
	r := <-made
	return &namespace{r.file}, r.err
}

// newLoopbackNamespace returns a namespace whose loopback interface is up.
func newLoopbackNamespace(t testing.TB) (*namespace, error) {
	ns, err := newNamespace()
	if err != nil {
		return nil, fmt.Errorf("network namespaces (they need root): %w", err)
	}
	t.Cleanup(func() { Must(t, ns.file.Close()) })
	if err := ns.ip("link set lo up"); err != nil {
		return nil, err
	}
	return ns, nil
}

const ownNamespace = "/proc/thread-self/ns/net"

// do calls f on a thread in the namespace, so that sockets and processes that f creates belong to
// it. A nil namespace is the test's own.
func (ns *namespace) do(f func() error) error {
	if ns == nil {
		return f()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := os.Open(ownNamespace)
	if err != nil {
		return fmt.Errorf("remember the network namespace: %w", err)
	}
	defer home.Close()
	if err := unix.Setns(int(ns.file.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter the network namespace: %w", err)
	}
	defer func() {
		if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
			// Other goroutines would run on this thread, in the network of a node.
			panic(fmt.Sprintf("leave the network namespace: %v", err))
		}
	}()
	return f()
}

// dial connects from inside the namespace. A socket belongs to the namespace of the thread that
// creates it, and for an IP address package net creates it on the calling thread.
func (ns *namespace) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	doErr := ns.do(func() error {
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return conn, doErr
}

// ip runs commands of the ip tool in the namespace, until one fails.
func (ns *namespace) ip(commands ...string) error {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	var out strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &out
	if err := ns.do(cmd.Run); err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(commands, "; "), err, strings.TrimSpace(out.String()))
	}
	return nil
}
