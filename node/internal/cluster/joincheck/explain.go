package joincheck

import (
	"errors"
	"fmt"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/text"
)

// joinAsNew is the advice for a node whose data cannot enter the cluster. That data may be the only copy of some keys.
const joinAsNew = "move the data directory aside and start with --join"

// Explain adds advice for the operator if the membership has rejected the data in dir with err, at the start or
// later. It returns other errors unchanged.
func Explain(err error, dir string) error {
	switch {
	case errors.Is(err, membership.ErrVacated):
		return fmt.Errorf("%w, and its data in %s is no longer valid; to rejoin, %s", err, dir, joinAsNew)
	case errors.Is(err, membership.ErrRemoved):
		return fmt.Errorf("%w: it left or was forgotten, and its data in %s is no longer valid; to rejoin, %s",
			err, dir, joinAsNew)
	case errors.Is(err, membership.ErrOtherHistory):
		return fmt.Errorf("%s: %w; start without --join, or %s", dir, err, joinAsNew)
	case errors.Is(err, membership.ErrOtherName):
		return fmt.Errorf("%s: %w; start with the original --cluster, or use another data directory", dir, err)
	case errors.Is(err, membership.ErrCopy):
		return fmt.Errorf("%w: the data in %s is a copy of that process's data; "+
			"to run this machine as a separate node, move the copy away (mv %[3]s %[3]s.copy) and start with --join",
			err, dir, text.Quote(dir))
	}
	return err
}
