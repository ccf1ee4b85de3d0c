package page

import (
	"strings"
	"testing"
)

func TestOperationsApplyOnlyToTheNamedNode(t *testing.T) {
	node := threeMembers()
	calls := 0
	count := func() error { calls++; return nil }
	*node.operations = operations{drain: count, undrain: count, leave: count}
	n := node.start(t)
	const otherAddress = "Use the address of node-b: http://127.0.0.1:9001"
	for _, name := range []string{"drain", "undrain", "leave"} {
		path := "/-/ui/" + name
		calls = 0
		a := n.Request("GET", path+"?member="+idA, "")
		if !strings.Contains(a.Text, `<input type="hidden" name="node" value="`+idA+`">`) {
			t.Errorf("%s: the form does not name the node: %s", name, a.Text)
		}
		a = n.Request("GET", path+"?member="+idB, "", "Accept", "text/html")
		if a.StatusCode != 421 || strings.Contains(a.Text, "<button>") || !strings.Contains(a.Text, otherAddress) {
			t.Errorf("%s: the prompt for another node is %d %s", name, a.StatusCode, a.Text)
		}
		a = n.Request("POST", path, "node="+idB, "Accept", "text/html")
		if a.StatusCode != 421 || calls != 0 || !strings.Contains(a.Text, otherAddress) {
			t.Errorf("%s for another node: got %d calls and %d %s", name, calls, a.StatusCode, a.Text)
		}
		if a = n.Request("POST", path, "node="+idA); a.StatusCode != 200 || calls != 1 {
			t.Errorf("%s for this node: got %d calls and status %d", name, calls, a.StatusCode)
		}
	}
	if a := n.Request("POST", "/-/ui/forget", "force=1&member="+idC+"&node="+idB); a.StatusCode != 421 {
		t.Errorf("a forced removal that another node has offered: got %d %s", a.StatusCode, a.Text)
	}
}
