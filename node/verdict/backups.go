package verdict

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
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
		if reason := n.view.Backups.DestinationError; reason != "" {
			problems = append(problems, Problem{
				Code: CodeBackupFailed,
				Word: OK,
				Node: n.name(),
				What: fmt.Sprintf("The destination of backups is unusable on %s: %.500q.", c.label(n), reason),
				Do:   "Fix the destination, or restart the node with another --backup-to. The node keeps checking it.",
			})
			continue
		}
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
		what := fmt.Sprintf("A %s backup failed on %s %s ago", kind, c.label(n), text.AgoSeconds(failure.Age))
		if failure.Reason != "" {
			what += fmt.Sprintf(": %.500q", failure.Reason)
		}
		problems = append(problems, Problem{
			Code:    CodeBackupFailed,
			Word:    OK,
			Node:    n.name(),
			What:    what + ".",
			Do:      "This warning ends with the next successful backup. The node's events have the details:",
			Command: snakesCommand("events", n.url()),
		})
	}
	if interval > 0 && last != nil && last.Age > 2*interval {
		problems = append(problems, Problem{
			Code: CodeBackupOverdue,
			Word: OK,
			What: fmt.Sprintf("The last successful backup is %s old, but one is scheduled every %s.",
				text.AgoSeconds(last.Age), text.AgoSeconds(interval)),
			Do:      "Backups need a majority of the members and a working destination. Check the events for failures:",
			Command: snakesCommand("events --all", c.bestNode().url()),
		})
	}
	if lastScheduled != nil && lastScheduled.RetentionFailed && interval > 0 {
		problems = append(problems, Problem{
			Code:    CodeBackupRetention,
			Word:    OK,
			What:    "The last scheduled backup succeeded, but an older one is truncated or could not be removed.",
			Do:      "The next scheduled backup checks again. The events show the reason:",
			Command: snakesCommand("events --all", c.bestNode().url()),
		})
	}
	return append(problems, c.backupSettingProblems()...)
}

// backupFlags returns the values of a node's backup flags, as far as the node reports them.
func backupFlags(status client.BackupStatus) map[string]string {
	if status.Interval == 0 {
		return map[string]string{"--backup-to": "not set"}
	}
	flags := map[string]string{"--backup-interval": time.Duration(status.Interval * float64(time.Second)).String()}
	if s := status.Settings; s.Destination != "" {
		flags["--backup-to"] = strconv.Quote(s.Destination)
		flags["--backup-keep"] = strconv.Itoa(s.Keep)
		flags["--backup-recipient"] = cmp.Or(s.Recipients, "not set")
	}
	return flags
}

// backupSettingProblems reports each backup flag that differs between nodes.
func (c *cluster) backupSettingProblems() (problems []Problem) {
	for _, setting := range []struct{ flag, effect string }{
		{"--backup-to", "each backup is only at the destination of the node that took it"},
		{"--backup-interval", "the shortest interval applies"},
		{"--backup-keep", "the highest number applies"},
		{"--backup-recipient", "nodes without a key take no backups, and different keys suspend retention"},
	} {
		var examples []string
		isListed := map[string]bool{"": true}
		for _, n := range c.responding {
			if value := backupFlags(n.view.Backups)[setting.flag]; !isListed[value] {
				isListed[value] = true
				examples = append(examples, value+" on "+c.label(n))
			}
		}
		if len(examples) > 1 {
			problems = append(problems, Problem{
				Code: CodeBackupSettings,
				Word: OK,
				What: fmt.Sprintf("%s differs between nodes: %s.", setting.flag, strings.Join(examples, ", ")),
				Do:   "Restart the nodes with the same backup settings. Until then, " + setting.effect + ".",
			})
		}
	}
	return problems
}
