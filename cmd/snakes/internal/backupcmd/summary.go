package backupcmd

import (
	"fmt"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/text"
)

// backupSummary describes an intact backup file.
type backupSummary struct {
	// Location is the path or URL of a backup that was saved in a directory or in S3.
	Location string `json:"location,omitempty"`
	backup.Header
	// Groups is set by verify and restore.
	Groups []backupGroup `json:"groups,omitempty"`
	// Databases and Omitted list the databases that the backup has and lacks.
	Databases []int `json:"atomic_databases,omitempty"`
	Omitted   []int `json:"omitted,omitempty"`
	// Suspect lists those of Databases that may contain parts of transactions.
	Suspect []int `json:"suspect,omitempty"`
	// UnreadableKeys names the records that the backup lacks.
	UnreadableKeys []string `json:"unreadable_keys,omitempty"`
	backup.Trailer

	selectedKeys uint64 // the values in Groups, excluding internal ones
}

func (s *backupSummary) setDatabases(databases []backup.AtomicDatabase) {
	for _, database := range databases {
		if database.Omitted {
			s.Omitted = append(s.Omitted, database.Number)
		} else {
			s.Databases = append(s.Databases, database.Number)
		}
	}
}

// checkComplete returns an error if the backup lacks unreadable records.
func (s backupSummary) checkComplete() error {
	if err := backup.CheckComplete(s.UnreadableKeys); err != nil {
		return fmt.Errorf("%w\nAll other keys can be restored from it. snakes status shows the corrupt records", err)
	}
	return nil
}

// String returns the summary in one line.
func (s backupSummary) String() string {
	remarks := ""
	if !s.Scope.IsAll() {
		remarks += ", only " + cli.Printable(s.Scope.String())
	}
	if len(s.Databases) > 0 {
		remarks += ", with " + nameDatabases(s.Databases)
	}
	if len(s.Omitted) > 0 {
		remarks += ", without the partly restored " + nameDatabases(s.Omitted)
	}
	if len(s.UnreadableKeys) > 0 {
		remarks += ", incomplete"
	} else if s.Incomplete {
		remarks += ", possibly incomplete"
	}
	return fmt.Sprintf("cluster %s, from %s, %s%s: %s, %s, %d bytes, digest %s",
		cli.Printable(s.Cluster), cli.Printable(s.Node), s.Time.UTC().Format(time.RFC3339), remarks,
		text.Pluralize(s.Keys, "key"), text.Pluralize(s.Deletions, "deletion"), s.Bytes, s.Digest)
}

func (r *Runner) printSummary(s backupSummary) error {
	err := r.PrintResult(s, s.String()+"\n")
	r.warnOfSuspect(s.Suspect)
	return err
}

func (r *Runner) warnOfSuspect(databases []int) {
	if len(databases) > 0 {
		fmt.Fprintf(r.Stderr, "warning: %s suspect: writes or parts of transactions may be missing\n",
			cli.DescribeDatabases(databases, "of this backup is", "of this backup are"))
	}
}

// nameDatabases returns a phrase such as "databases 8 and 9".
func nameDatabases(numbers []int) string {
	switch len(numbers) {
	case 1:
		return fmt.Sprint("database ", numbers[0])
	case 2:
		return fmt.Sprintf("databases %d and %d", numbers[0], numbers[1])
	}
	return "databases " + text.FormatRanges(numbers)
}
