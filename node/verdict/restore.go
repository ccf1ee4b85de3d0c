package verdict

import (
	"fmt"

	"github.com/protocol7/snakes/node/internal/database/dbhealth"
	"github.com/protocol7/snakes/node/text"
)

// restoreProblems reports the databases that a restore has closed. Their state does not show
// whether that restore is still running.
func (c *cluster) restoreProblems() []Problem {
	numbers := c.databasesWith(dbhealth.Restoring)
	if len(numbers) == 0 {
		return nil
	}
	what := "The restore of databases %s has not finished, so clients cannot use them and backups omit them."
	drop := "each database with " + c.quoteCommand("db drop NUMBER") + "."
	if len(numbers) == 1 {
		what = "The restore of database %s has not finished, so clients cannot use the " +
			"database and backups omit it."
		drop = "the database with " + c.quoteCommand("db drop %d", numbers[0]) + "."
	}
	return []Problem{{
		Code: CodeRestoring,
		Word: Degraded,
		What: fmt.Sprintf(what, text.FormatRanges(numbers)),
		Do:   "If the restore was interrupted, repeat the same 'snakes restore' command, or delete " + drop,
	}}
}
