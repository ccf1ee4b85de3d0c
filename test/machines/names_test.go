//go:build e2e

package machines_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/machines"
)

// names returns the names of the members by address. It returns an error unless all nodes agree,
// all names differ, and each node reports its own name.
func names(m *machines.Machines) (map[string]string, error) {
	var common map[string]string
	for _, n := range m.Nodes() {
		seen, err := n.Members()
		if err != nil {
			return nil, err
		}
		names, taken := make(map[string]string), make(map[string]bool)
		for _, member := range seen.Members {
			names[member.Address] = member.Name
			taken[member.Name] = true
		}
		if len(taken) != 3 || common != nil && !maps.Equal(names, common) {
			return nil, fmt.Errorf("%s sees %s, the one before %v", n, seen, common)
		}
		common = names
		own := names[n.Addr()]
		if header := n.Do("GET", "/foo", "").Header.Get("Snakes-Node"); header != own || seen.Self != own {
			return nil, fmt.Errorf("%s is %s, and answers as %s and %s", n, own, header, seen.Self)
		}
		for path, text := range map[string]string{"/-/metrics": `name="` + own + `"`, "/-/ui/": own} {
			if page := n.Do("GET", path, ""); !strings.Contains(page.Body, text) {
				return nil, fmt.Errorf("%s lacks %q: %s", path, text, page)
			}
		}
	}
	return common, nil
}

// Machines cloned from one image have the same host name, and by default their nodes use the same
// port.
func TestMachinesWithOneHostNameAreToldApart(t *testing.T) {
	t.Parallel()
	m := machines.New(t)
	for _, n := range m.Nodes() {
		n.Name = ""
	}
	m.StartAll()
	var before map[string]string
	m.Await(patience, "three names", func() (err error) {
		before, err = names(m)
		return err
	})
	if first := before[m.Node(0).Addr()]; !strings.HasSuffix(first, "-9000") {
		t.Errorf("the first one is called %s, want its host name and port: it was there before the others", first)
	}
	restart(m)
	m.Await(patience, "the same names after a restart", func() error {
		if after, err := names(m); err != nil || !maps.Equal(after, before) {
			return fmt.Errorf("got %v, want %v (%w)", after, before, err)
		}
		return nil
	})

	gone := before[m.Node(0).Addr()]
	m.Node(0).Kill()
	m.AwaitState(patience, "failed", m.Node(0), m.Node(1))
	if out, _ := status(m, 1); !strings.Contains(out, gone+" failed") {
		t.Errorf("status does not name %s: %s", gone, out)
	}
	m.On(1, m.Program(), "forget", gone, "--yes")
	m.Await(patience, "one less", func() error {
		if seen, err := m.Node(2).Members(); err != nil || seen.Known != 2 || len(seen.Members) != 2 {
			return fmt.Errorf("n2 sees %s (%w)", seen, err)
		}
		return nil
	})
}
