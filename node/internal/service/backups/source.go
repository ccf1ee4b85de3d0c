package backups

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/replication"
)

const writeBufferSize = 64 << 10

// Source produces the backups of a node, both manual and scheduled.
type Source struct {
	// Self is the id of the node, and Name returns its name.
	Self        string
	Name        func() string
	Cluster     interface{ Snapshot() *membership.Snapshot }
	Coordinator interface {
		Backup(ctx context.Context) (*replication.Backup, replication.Receipt, error)
		BackupLocal() (*replication.Backup, error)
	}
	// Catalogue and Recovery may be nil.
	Catalogue *admin.Catalogue
	Recovery  *admin.Recovery
	// ToWall converts an expiry time from cluster time to wall time.
	ToWall func(ends int64) int64
}

// NewHeader returns the header for a backup of all keys that starts now.
func (s Source) NewHeader() backup.Header {
	cluster := s.Cluster.Snapshot()
	self, _ := cluster.Member(s.Self)
	return backup.Header{
		Cluster:   cluster.Cluster,
		ClusterID: cluster.ClusterID,
		Node:      s.Name(),
		NodeID:    s.Self,
		Release:   self.Version,
		Time:      time.Now().UTC(),

		SeparateZero: !s.Catalogue.MayBeShared(),
	}
}

// Open takes a snapshot of header.Scope, which the caller must close. If header.Incomplete is set, it
// does not consult the other members.
func (s Source) Open(ctx context.Context, header backup.Header) (*admin.Snapshot, replication.Receipt, error) {
	var receipt replication.Receipt
	if header.Incomplete {
		records, err := s.Coordinator.BackupLocal()
		if err != nil {
			return nil, receipt, err
		}
		snapshot, err := s.Recovery.LocalSnapshot(header.Scope, records)
		return snapshot, receipt, err
	}
	snapshot, err := s.Recovery.Snapshot(ctx, header.Scope, func() (records *replication.Backup, err error) {
		records, receipt, err = s.Coordinator.Backup(ctx)
		return records, err
	})
	return snapshot, receipt, err
}

// Write writes a snapshot as a backup. It stops at an unreadable record, unless isLenient is set. It then writes
// an intact file without that record, and returns an error that matches backup.ErrIncomplete.
func (s Source) Write(
	ctx context.Context, to io.Writer, header backup.Header, from *admin.Snapshot, isLenient bool,
) (backup.Trailer, error) {
	keys, err := from.CountKeys()
	if err != nil {
		return backup.Trailer{}, err
	}
	header.Snapshot = backup.Snapshot{Taken: true, Keys: keys}
	header.SeparateZero = header.SeparateZero && !s.Catalogue.MayBeShared() // the snapshot lies between both checks
	buffered := bufio.NewWriterSize(to, writeBufferSize)
	out, err := backup.NewAtomicWriter(buffered, header, from.Seen(), from.Databases(s.ToWall))
	if err != nil {
		return backup.Trailer{}, err
	}
	var unreadable []string
	for record, err := range from.Records(ctx) {
		if err == nil {
			record.Ends = s.ToWall(record.Ends)
			err = out.Write(record)
		} else if isLenient && record.Key != "" {
			unreadable = append(unreadable, record.Key)
			err = out.WriteUnreadable(record.Key)
		}
		if err != nil {
			return backup.Trailer{}, err
		}
	}
	trailer, err := out.Close(from.Collected())
	if err == nil {
		err = buffered.Flush()
	}
	return trailer, cmp.Or(err, backup.CheckComplete(unreadable))
}

// WriteAll writes a backup of all keys. Only the file shows whether it is incomplete.
func (s Source) WriteAll(ctx context.Context, to io.Writer) error {
	header := s.NewHeader()
	from, _, err := s.Open(ctx, header)
	if err != nil {
		return err
	}
	defer from.Close()
	if _, err := s.Write(ctx, to, header, from, true); !errors.Is(err, backup.ErrIncomplete) {
		return err
	}
	return nil
}
