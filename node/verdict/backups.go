package verdict

import (
	"fmt"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// LastBackup returns the newest successful backup that any view reports, or nil.
func LastBackup(views []client.View) (last *client.BackupInfo) {
	for _, v := range views {
		last = newerBackup(last, v.Members.Backups.Last)
	}
	return last
}

// newerBackup returns the newer of two backups, either of which may be nil.
func newerBackup(a, b *client.BackupInfo) *client.BackupInfo {
	if a == nil || b != nil && b.Age < a.Age {
		return b
	}
	return a
}

// AgoSeconds is [Ago] for a number of seconds.
func AgoSeconds(seconds float64) string { return Ago(time.Duration(seconds * float64(time.Second))) }

// backupProblems reports failed backups that no success has superseded, and a schedule that has
// missed a whole interval. The latter matches the SnakesBackupOverdue alert.
func (c *cluster) backupProblems() (problems []Problem) {
	var last, lastScheduled *client.BackupInfo
	var interval float64
	for _, n := range c.responding {
		last = newerBackup(last, n.view.Backups.Last)
		lastScheduled = newerBackup(lastScheduled, n.view.Backups.LastScheduled)
		interval = max(interval, n.view.Backups.Interval)
	}
	for _, n := range c.responding {
		failure := n.view.Backups.Failure
		if failure == nil {
			continue
		}
		kind := "manual"
		success := last
		if failure.Scheduled {
			kind = "scheduled"
			success = lastScheduled
		}
		if success != nil && success.Age < failure.Age {
			continue
		}
		problems = append(problems, Problem{
			Code:    CodeBackupFailed,
			Word:    OK,
			Node:    n.name(),
			What:    fmt.Sprintf("A %s backup failed on %s %s ago.", kind, c.label(n), AgoSeconds(failure.Age)),
			Do:      "This warning ends with the next successful backup. The node's events show the reason:",
			Command: snakesCommand("events", n.url()),
		})
	}
	if interval > 0 && last != nil && last.Age > 2*interval {
		problems = append(problems, Problem{
			Code: CodeBackupOverdue,
			Word: OK,
			What: fmt.Sprintf("The last successful backup is %s old, but one is scheduled every %s.",
				AgoSeconds(last.Age), AgoSeconds(interval)),
			Do:      "Backups need a majority of the members and a working destination. Check the events for failures:",
			Command: snakesCommand("events --all", c.bestNode().url()),
		})
	}
	return problems
}
