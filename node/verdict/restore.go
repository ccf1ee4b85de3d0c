package verdict

import (
	"fmt"

	"github.com/protocol7/snakes/node/client"
)

// restoreProblems returns a problem for each atomic database that a restore has closed. Its state does
// not show whether that restore is still running.
func (c *cluster) restoreProblems() (problems []Problem) {
	for _, number := range c.databasesIn(func(v *client.Members) []int { return v.RestoringDatabases }) {
		problems = append(problems, Problem{
			Code: CodeRestoring,
			Word: Degraded,
			What: fmt.Sprintf("The restore of atomic database %d has not finished, so clients cannot use the "+
				"database and backups omit it.", number),
			Do: fmt.Sprintf("If the restore was interrupted, repeat the same 'snakes restore' command, or delete "+
				"the database with 'snakes db drop %d'.", number),
		})
	}
	return problems
}
