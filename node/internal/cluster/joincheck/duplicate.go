package joincheck

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/text"
)

// duplicateState exists once the data directory was rejected because another process had its node id. Without it, a
// copy that its supervisor keeps restarting would replace the original during the next restart of that member.
const duplicateState = "duplicate"

// MarkDuplicate records that another process has the node id of store, whose directory is dir. It returns the error
// with which the node stops.
func MarkDuplicate(store *disk.Store, dir string) error {
	return errors.Join(duplicateError(dir), store.SaveState(duplicateState, nil))
}

// CheckDuplicate returns an error if an earlier process has called MarkDuplicate.
func CheckDuplicate(store *disk.Store, dir string) error {
	switch _, err := store.LoadState(duplicateState); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("at an earlier start, %w", duplicateError(dir))
}

func duplicateError(dir string) error {
	absolute, _ := filepath.Abs(dir) // empty after an error
	return fmt.Errorf("%w: the data in %s is a copy of that process's data, or its original, and nodes cannot tell "+
		"which, so this directory stays out of the cluster; if this node is the real member, stop the other process; "+
		"in either case, start this node with an empty volume or data directory (mv %[4]s %[4]s.copy), "+
		"and with --join to rejoin; to use this data instead, stop the other process permanently and delete %[3]s",
		membership.ErrDuplicateID, dir, filepath.Join(cmp.Or(absolute, dir), "state", duplicateState),
		text.Quote(dir))
}
