package verdict

import (
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
)

func TestBackupProblemsMergeTheViewsOfAllNodes(t *testing.T) {
	type status = client.BackupStatus
	aged := func(seconds float64) *client.BackupInfo { return &client.BackupInfo{Age: seconds} }
	failed := &client.BackupFailure{Age: 50, Scheduled: true}
	with := func(interval float64, destination string, keep int, recipients string) status {
		return status{Interval: interval, Settings: client.BackupSettings{Destination: destination, Keep: keep, Recipients: recipients}}
	}
	usual := with(60, "dir", 7, "key")
	unpruned := status{Interval: 60, LastScheduled: &client.BackupInfo{RetentionFailed: true}}
	for name, c := range map[string]struct {
		a, b status
		want []Code
	}{
		"no backups":              {},
		"old backup, no schedule": {a: status{Last: aged(1e6)}},
		"overdue":                 {a: status{Interval: 60, Last: aged(121)}, b: status{Interval: 60}, want: []Code{CodeBackupOverdue}},
		"newer one elsewhere":     {a: status{Interval: 60, Last: aged(121)}, b: status{Interval: 60, Last: aged(5)}},
		"same settings":           {a: usual, b: usual},
		"release 1.3.0":           {a: usual, b: status{Interval: 60}},
		"no schedule on one node": {a: usual, want: []Code{CodeBackupSettings}},
		"all settings differ":     {a: usual, b: with(61, "other", 8, ""), want: slices.Repeat([]Code{CodeBackupSettings}, 4)},
		"retention failed":        {a: usual, b: unpruned, want: []Code{CodeBackupRetention}},
		"failed":                  {a: status{Failure: failed}, b: status{Last: aged(5)}, want: []Code{CodeBackupFailed}},
		"another node took over":  {a: status{Failure: failed}, b: status{Last: aged(5), LastScheduled: aged(5)}},
	} {
		views := []client.View{
			{Members: client.Members{SelfID: "a", Backups: c.a}},
			{Members: client.Members{SelfID: "b", Backups: c.b}},
		}
		var got []Code
		for _, p := range newCluster(views, time.Now()).backupProblems() {
			got = append(got, p.Code)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
