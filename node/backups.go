package node

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/service/backups"
	"github.com/protocol7/snakes/node/internal/service/sentinel"
)

// Defaults of scheduled backups.
const (
	DefaultBackupInterval = 24 * time.Hour
	DefaultBackupKeep     = 7
)

// checkBackups calls addIf for each rule about the settings of scheduled backups.
func (c Config) checkBackups(addIf func(isBroken bool, format string, args ...any)) {
	addIf(c.BackupTo == "" && (c.BackupInterval != 0 || c.BackupKeep != 0 || len(c.BackupRecipients) > 0),
		"--backup-interval, --backup-keep and --backup-recipient require --backup-to")
	err := backupstore.Validate(c.BackupTo)
	addIf(err != nil, "--backup-to: %v", err)
	addIf(c.BackupInterval != 0 && c.BackupInterval < time.Second,
		"--backup-interval %v must be at least 1s", c.BackupInterval)
	addIf(c.BackupKeep < 0, "--backup-keep %d must be at least 1", c.BackupKeep)
	_, err = backupstore.ParseRecipients(c.BackupRecipients)
	addIf(err != nil, "--backup-recipient %v", err)
}

func (c Config) backupRecipients() backupstore.Recipients {
	recipients, _ := backupstore.ParseRecipients(c.BackupRecipients) // checked by Config.Validate
	return recipients
}

// newBackupTracker returns the record of this node's backups, and registers its metrics.
func (n *Node) newBackupTracker() *backups.Tracker {
	cfg := backups.TrackerConfig{
		Cluster: func() (name, id string) {
			s := n.membership.Snapshot()
			return s.Cluster, s.ClusterID
		},
		State: n.store,
		Log:   n.logger.Named("backup"),
	}
	if n.cfg.BackupTo != "" {
		cfg.Interval = cmp.Or(n.cfg.BackupInterval, DefaultBackupInterval)
		cfg.Settings = client.BackupSettings{
			Destination: backupstore.Canonical(n.cfg.BackupTo),
			Keep:        cmp.Or(n.cfg.BackupKeep, DefaultBackupKeep),
			Recipients:  n.cfg.backupRecipients().Fingerprint(),
		}
	}
	tracker := backups.NewTracker(cfg)
	n.metrics.AddBackups(tracker.Metrics)
	return tracker
}

// runBackups takes scheduled backups until ctx is done. It returns immediately without a destination.
func (n *Node) runBackups(ctx context.Context) {
	if n.cfg.BackupTo == "" {
		return
	}
	source := backups.Source{
		Self:        n.id,
		Name:        n.membership.Name,
		Cluster:     n.membership,
		Coordinator: n.replication,
		Catalogue:   n.databases.Catalogue,
		Recovery:    n.databases.Recovery,
		ToWall:      n.replication.Replica.Time.ToWall,
	}
	scheduler := backups.Scheduler{
		Self:        n.id,
		Tracker:     n.backups,
		Destination: n.cfg.BackupTo,
		Recipients:  n.cfg.backupRecipients(),
		Keys:        n.store.Len,
		// A node with a full disk is degraded, but can still take a backup.
		IsEligible: n.canTakeBackup,
		Peers:      n.backupPeers,
		View:       n.viewOfLivePeer,
		Write:      source.WriteAll,
	}
	var checking sync.WaitGroup
	defer checking.Wait()
	if !n.cfg.Replica && !scheduler.CheckDestination(ctx) { // replicas take no backups
		checking.Go(func() { scheduler.RecheckDestination(ctx) })
	}
	scheduler.Run(ctx)
}

// backupPeers returns the ids of the other members, including those that are down.
func (n *Node) backupPeers() (ids []string) {
	for _, m := range n.membership.Snapshot().Members {
		if (m.Live && !m.Replica || m.Counted && !m.Vacant) && m.ID != n.id {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// viewOfLivePeer requests the view of a member. It fails immediately if the member is down.
func (n *Node) viewOfLivePeer(ctx context.Context, id string) (client.Members, error) {
	if m, _ := n.membership.Snapshot().Member(id); !m.Live {
		return client.Members{}, client.ErrUnreachable
	}
	return n.peers.Members(ctx, id)
}

// canTakeBackup reports whether this node is a synced member with a majority, in a cluster that has formed.
func (n *Node) canTakeBackup() bool {
	return n.sentinelHealth() != sentinel.Unavailable && n.hasMajority() && n.membership.Snapshot().Awaited == 0
}
