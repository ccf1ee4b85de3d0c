package backupcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication"
)

// backupGroup counts the records of one database or top-level prefix in a backup.
type backupGroup struct {
	Prefix    string `json:"prefix"`
	Keys      uint64 `json:"keys"`
	Deletions uint64 `json:"deletions"`
	Bytes     uint64 `json:"bytes"`
}

// summarizeBackup reads and verifies a whole backup, and counts its records within scope by group.
func summarizeBackup(in io.Reader, scope backup.Scope) (backupSummary, error) {
	from, err := backup.NewReader(in)
	if err != nil {
		return backupSummary{}, err
	}
	scope = scope.Resolve(from.HasAtomicZero() || from.Header().SeparateZero)
	grouper := backup.Grouper{Within: cmp.Or(scope.Prefix, from.Header().Scope.Prefix), Databases: from}
	groups := make(map[string]backupGroup)
	var keys uint64
	for {
		record, err := from.Next()
		if err == nil {
			_, err = from.IsRestorable(record)
		}
		switch {
		case errors.Is(err, io.EOF):
			sorted := slices.SortedFunc(maps.Values(groups), func(a, b backupGroup) int {
				return strings.Compare(a.Prefix, b.Prefix)
			})
			summary := backupSummary{Header: from.Header(), Groups: sorted, Trailer: from.Trailer(), selectedKeys: keys}
			summary.setDatabases(from.AtomicDatabases())
			summary.Suspect = from.SuspectDatabases()
			summary.UnreadableKeys = from.Unreadable()
			return summary, nil
		case err != nil:
			return backupSummary{}, err
		case !scope.Contains(record.Key):
			continue
		}
		prefix := grouper.GroupOf(record.Key)
		group := groups[prefix]
		group.Prefix = prefix
		group.Bytes += uint64(len(record.Value))
		if record.Deleted {
			group.Deletions++
		} else if replication.IsInternalKey(record.Key) == replication.IsInternalKey(prefix) { // not a page
			group.Keys++
		}
		if !record.Deleted && !replication.IsInternalKey(record.Key) {
			keys++
		}
		groups[prefix] = group
	}
}

// checkScope returns an error if a scope was requested of which the backup has no record. That is
// most likely a typing error or the wrong file.
func (s backupSummary) checkScope(name string, scope backup.Scope) error {
	if scope.IsAll() || len(s.Groups) > 0 {
		return nil
	}
	return fmt.Errorf("%s has no keys of %s; to see what it contains, run snakes verify without --db and --prefix",
		name, scope)
}

// groupRow is a line of a table with one line for each group.
type groupRow struct {
	prefix string
	counts [3]uint64
}

// formatGroups returns a table of the groups in the backup.
func (s backupSummary) formatGroups() string {
	var rows []groupRow
	for _, g := range s.Groups {
		rows = append(rows, groupRow{g.Prefix, [3]uint64{g.Keys, g.Deletions, g.Bytes}})
	}
	return formatGroupTable("KEYS\tDELETIONS\tBYTES", rows, s.Databases)
}

// formatRestoredGroups returns a table of the outcome of a restore for each group.
func formatRestoredGroups(r client.Restored) string {
	var rows []groupRow
	for _, g := range r.Groups {
		rows = append(rows, groupRow{g.Prefix, [3]uint64{g.Written, g.Present, g.Newer + g.Forgotten + g.Skipped}})
	}
	return formatGroupTable("TO WRITE\tUNCHANGED\tSKIPPED", rows, r.Replaced)
}

// formatGroupTable returns a table with the given count columns. It is empty if no key has a prefix,
// because the table would only repeat the totals.
func formatGroupTable(columns string, rows []groupRow, databases []int) string {
	if len(rows) == 0 || len(rows) == 1 && rows[0].prefix == "" {
		return ""
	}
	lines := []string{"GROUP\t" + columns}
	for _, row := range rows {
		lines = append(lines, fmt.Sprintf("%s\t%d\t%d\t%d",
			describeGroup(row.prefix, databases), row.counts[0], row.counts[1], row.counts[2]))
	}
	return cli.AlignColumns(lines)
}

func describeGroup(prefix string, databases []int) string {
	switch {
	case prefix == "":
		return "other keys"
	case prefix == backup.SettingsGroup:
		return "settings"
	case prefix == replication.HistoryPrefix:
		return "revisions"
	case replication.IsInternalKey(prefix):
		return "conflicting values"
	case !slices.Contains(databases, backup.OwnerOf(prefix)):
		return "prefix " + cli.Printable(prefix)
	}
	return cli.Printable(backup.Scope{Prefix: prefix}.String())
}
