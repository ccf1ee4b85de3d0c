package status

import (
	"fmt"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/verdict"
)

// DescribeBlocker returns the sentences for an error that name the node id, which blocks the purging of
// tombstones, and the command that helps. It returns "" if s has no such node.
func DescribeBlocker(s *membership.Snapshot, id string) string {
	m, known := s.Member(id)
	if !known {
		return ""
	}
	advice := verdict.AdviseBlocker(newMember(m), id == s.Self)
	command := verdict.RemoveBlocker + " snakes forget " + text.Quote(m.Name)
	if id == s.Self {
		command = "For details, run: snakes status"
	}
	return fmt.Sprintf("Node %s blocks the purging of tombstones. %s %s", m.Name, advice, command)
}
