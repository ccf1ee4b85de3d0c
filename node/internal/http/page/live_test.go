package page

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// A frame that was rendered for another page may be older than the page that has just loaded.
func TestTheFirstUpdateIsNotOlderThanItsPage(t *testing.T) {
	node := threeMembers()
	n := node.start(t)
	pageNews(t, n.Open(t.Context(), "/-/ui/live", ""))

	const event = "a member was forgotten"
	node.events.Add("node", hclog.Warn, event)
	first := pageNews(t, n.Open(t.Context(), "/-/ui/live", ""))
	if !strings.Contains(first.Parts["events"], event) {
		t.Errorf("the first update lacks an event from before the page was opened: %s", first.Parts["events"])
	}
}
