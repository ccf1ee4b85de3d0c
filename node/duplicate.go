package node

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/text"
)

// duplicateState exists once the data directory was rejected because another process had its node id. Without it, a
// copy that its supervisor keeps restarting would replace the original during the next restart of that member.
const duplicateState = "duplicate"

// markDuplicate saves duplicateState, and returns the error with which the node stops.
func (n *Node) markDuplicate() error {
	return errors.Join(n.duplicateError(), n.store.SaveState(duplicateState, nil))
}

// checkDuplicate returns an error if an earlier process has called markDuplicate.
func (n *Node) checkDuplicate() error {
	switch _, err := n.store.LoadState(duplicateState); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("at an earlier start, %w", n.duplicateError())
}

func (n *Node) duplicateError() error {
	return fmt.Errorf("%w: the data in %s is a copy of that process's data, or its original, and nodes cannot tell "+
		"which, so this directory stays out of the cluster; if this node is the real member, stop the other process; "+
		"in either case, start this node with an empty volume or data directory (mv %[4]s %[4]s.copy), "+
		"and with --join to rejoin; to use this data instead, stop the other process permanently and delete %[3]s",
		membership.ErrDuplicateID, n.cfg.Data, filepath.Join(n.directory(), "state", duplicateState),
		text.Quote(n.cfg.Data))
}
