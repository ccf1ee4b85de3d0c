package admin

import (
	"context"
	"fmt"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

// errHasHistory is wrapped by the error for a database whose creation would end the history of plain keys.
var errHasHistory = fmt.Errorf("%w: it has a history", errkind.ErrDatabaseState)

// checkHistory returns an error if history is on for keys under the prefix of a database.
func (c *Catalogue) checkHistory(ctx context.Context, number int) error {
	if c.cfg.HistoryWithin == nil {
		return nil
	}
	prefix, err := c.cfg.HistoryWithin(ctx, number)
	if prefix == "" {
		return err
	}
	return errkind.Errorf(errHasHistory,
		"Database %d cannot be created, because history is on for %s, and databases have no history. "+
			"Use another number, or first run: snakes history off %[2]s", number, prefix)
}
