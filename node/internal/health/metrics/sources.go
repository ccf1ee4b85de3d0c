package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/membership/transport"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication"
)

// Sources are the components that are read on each scrape. All fields are required. Their methods
// must be safe for concurrent use and must not block.
type Sources struct {
	// ID is the node ID, and Cluster is the cluster name.
	ID, Cluster string
	// Ready reports whether GET /-/ready returns 200.
	Ready   func() bool
	Members interface {
		Snapshot() *membership.Snapshot
		Stats() membership.Stats
	}
	Port interface{ Stats() transport.Stats }
	// Coordinator serves requests for keys. A plain PUT needs both Writable and Readable to return nil.
	Coordinator interface {
		Stats() replication.CoordinatorStats
		Writable() error
		Readable() error
		ConflictStats() replication.ConflictStats
		Pace(id string) replication.Pace
	}
	// Monitor tracks the state of the other members. Its Skew returns nil if this node's clock
	// agrees with theirs.
	Monitor interface {
		Peer(id string) (replication.PeerStatus, bool)
		Skew() error
	}
	Syncer interface {
		Stats() replication.SyncStats
		Progress() replication.SyncProgress
		HasDiverged() bool
	}
	Collector interface {
		Stats() replication.CollectorStats
	}
	Store interface {
		Len() int
		Stats() disk.Stats
		Space() disk.Space
	}
	Load func() Load
	// Certificate returns the validity period of the TLS certificate for clients, or nil.
	Certificate func() *client.Lifetime
	// FileProblems returns one message for each file that the node could not reload.
	FileProblems func() []string
	// OpenNodes and OtherTokenFiles return the values of nodes_open_to_clients and members_with_other_tokens.
	OpenNodes, OtherTokenFiles func() int
}

// Load describes the load on a node and the work that it has shed.
type Load struct {
	// Connections is the number of open request connections, including those from other nodes.
	// Evicted is the number that were closed to make room for new ones.
	Connections int
	Evicted     uint64
	// FailedHandshakes is the number of incoming TLS handshakes that have failed.
	FailedHandshakes uint64
	// Refused is the number of requests that were rejected as "overloaded" without being executed.
	Refused uint64
	// LogDropped is the number of log lines that were dropped because the log output was blocked.
	LogDropped uint64
	// Memory is the memory budget in bytes, by purpose.
	Memory map[string]int64
}

// AddSources registers the metrics that are read from s. It must be called only once.
func (m *Metrics) AddSources(s Sources) {
	members := s.Members.Snapshot
	m.peers.members.Store(&members)
	m.registry.MustRegister(collector(s.write))
}

func (s Sources) write(w metricWriter) {
	snapshot := s.Members.Snapshot()
	s.writeNode(w, snapshot)
	s.writePeers(w, snapshot)
	s.writeRequests(w)
	s.writeRepair(w)
	s.writeDisk(w)
	s.writePort(w)
	writeGossip(w, s.Members.Stats().Gossip)
}

// collector is a prometheus.Collector that writes its metrics at each scrape. It describes nothing,
// because the series change with the members, tokens and databases.
type collector func(metricWriter)

// Describe implements prometheus.Collector.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) { c(ch) }

// addSource registers the metrics that write derives from the result of read.
func addSource[T any](m *Metrics, read func() T, write func(metricWriter, T)) {
	m.registry.MustRegister(collector(func(w metricWriter) { write(w, read()) }))
}

// metricWriter receives the metrics of one scrape. In its methods, labels are alternating names and
// values.
type metricWriter chan<- prometheus.Metric

func (w metricWriter) writeGauge(name, help string, value float64, labels ...string) {
	w <- prometheus.MustNewConstMetric(newDesc(name, help, labels), prometheus.GaugeValue, value)
}

func (w metricWriter) writeCounter(name, help string, value uint64, labels ...string) {
	w <- prometheus.MustNewConstMetric(newDesc(name, help, labels), prometheus.CounterValue, float64(value))
}

func newDesc(name, help string, labels []string) *prometheus.Desc {
	pairs := make(prometheus.Labels)
	for i := 0; i < len(labels); i += 2 {
		pairs[labels[i]] = labels[i+1]
	}
	return prometheus.NewDesc("snakes_"+name, help, nil, pairs)
}

func fromBool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// fromTime returns t as Unix time in seconds, or 0 for the zero time.
func fromTime(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixNano()) / 1e9
}

func (s Sources) writeNode(w metricWriter, snapshot *membership.Snapshot) {
	self, _ := snapshot.Member(s.ID)
	w.writeGauge("node_info", "Always 1, labeled with the id, name and cluster of the node.",
		1, "id", s.ID, "name", self.Name, "cluster", s.Cluster)
	w.writeGauge("node_replica", "1 if the node is a replica, which never counts toward a quorum.",
		fromBool(self.Replica))
	w.writeGauge("node_ready", "1 if the node is ready, as reported by GET /-/ready.", fromBool(s.Ready()))
	w.writeGauge("node_synced", "1 if the node has caught up with the other members.", fromBool(self.Synced))
	w.writeGauge("node_writable", "1 if a PUT at the default consistency level can succeed.",
		fromBool(s.Coordinator.Writable() == nil && s.Coordinator.Readable() == nil))
	w.writeGauge("clock_agrees", "1 if the wall clock is close to the median of the other members' clocks.",
		fromBool(s.Monitor.Skew() == nil))
	if lifetime := s.Certificate(); lifetime != nil {
		w.writeGauge("certificate_left_ratio",
			"Remaining fraction of the TLS certificate's validity period. Absent without a certificate.",
			lifetime.Remaining(time.Now()))
	}
	w.writeGauge("node_files_refused",
		"Configuration files that have changed and are invalid. The node cannot restart until they are fixed.",
		float64(len(s.FileProblems())))
	w.writeGauge("nodes_open_to_clients",
		"Live nodes that serve the network without tokens and without --open-to-clients, although a member has tokens.",
		float64(s.OpenNodes()))
	w.writeGauge("members_with_other_tokens", "Live members and replicas whose token file differs from this node's.",
		float64(s.OtherTokenFiles()))
	w.writeGauge("members_known", "Number of members in the roster (N).", float64(snapshot.Known()))
	w.writeGauge("members_quorum", "Number of members that form a majority of N.",
		float64(replication.Majority(snapshot.Known())))
	w.writeCounter("roster_changes_total", "Changes to the roster.", s.Members.Stats().RosterChanges)
	w.writeGauge("foreign_nodes", "Nodes of a different cluster with the same name that this node is in contact with.",
		float64(len(snapshot.Foreign)))
	states := make(map[membership.State]int)
	replicaStates := make(map[membership.State]int)
	for _, m := range snapshot.Members {
		if m.Replica {
			replicaStates[m.State]++
		} else {
			states[m.State]++
		}
	}
	for _, state := range []membership.State{
		membership.Joining, membership.Syncing, membership.Alive, membership.Suspect,
		membership.Failed, membership.Stopped, membership.Draining,
	} {
		w.writeGauge("members", "Members by state, as this node sees them.",
			float64(states[state]), "state", string(state))
		w.writeGauge("replicas", "Replicas by state, as this node sees them.",
			float64(replicaStates[state]), "state", string(state))
	}
}

func (s Sources) writePeers(w metricWriter, snapshot *membership.Snapshot) {
	labels := peerLabels(snapshot)
	for _, m := range snapshot.Members {
		label, hasSeries := labels[m.ID]
		if m.ID == s.ID || !hasSeries {
			continue
		}
		w.writeGauge("peer_live", "1 if requests are sent to the member, 0 while it is skipped.",
			fromBool(m.Live), "peer", label)
		w.writeGauge("peer_lagging", "1 while the member is so slow that writes are acknowledged without its copy.",
			fromBool(s.Coordinator.Pace(m.ID).IsLagging), "peer", label)
		status, known := s.Monitor.Peer(m.ID)
		if !known {
			continue // omit the series until the member has responded, because 0 would look healthy
		}
		w.writeGauge("peer_behind_writes", "Writes on this node that the member has not confirmed.",
			float64(status.Behind), "peer", label)
		w.writeGauge("peer_behind_seconds",
			"Time for which the member has been missing the same write. A few seconds are normal while clients write.",
			status.BehindFor.Seconds(), "peer", label)
		w.writeGauge("peer_round_trip_seconds", "Round-trip time of the last exchange with the member.",
			status.RTT.Seconds(), "peer", label)
		w.writeGauge("peer_last_exchange_timestamp_seconds", "Unix time of the last exchange with the member.",
			fromTime(status.At), "peer", label)
		if status.SkewKnown {
			w.writeGauge("peer_clock_skew_seconds",
				"Offset of the member's wall clock from this node's clock. Positive if the member is ahead.",
				status.Skew.Seconds(), "peer", label)
		}
	}
	stats := s.Collector.Stats()
	for id, label := range labels {
		w.writeGauge("tombstones_waiting",
			"Tombstones that cannot be purged yet because of the member or this node's own clock.",
			float64(stats.Blocked[id]), "peer", label)
		w.writeGauge("tombstones_waiting_seconds", "Age of the oldest tombstone that is kept for the member.",
			stats.BlockedFor[id].Seconds(), "peer", label)
	}
	var waiting time.Duration
	for _, m := range snapshot.Members {
		if m.Replica && m.ID != s.ID {
			waiting = max(waiting, stats.BlockedFor[m.ID])
		}
	}
	w.writeGauge("tombstones_waiting_for_replicas_seconds", "Age of the oldest tombstone that is kept for a replica.",
		waiting.Seconds())
	blocker, _ := snapshot.Member(stats.Blocker)
	w.writeGauge("purging_blocked_seconds",
		"Time for which the named member or replica has blocked the purging of tombstones, or 0 if none does.",
		stats.BlockerDelay.Seconds(), "peer", blocker.Name)
	w.writeGauge("tombstones", "Tombstones of deleted keys that have not been purged yet.", float64(stats.Tombstones))
	w.writeCounter("tombstones_collected_total", "Tombstones purged.", stats.Collected)
}

func (s Sources) writeRequests(w metricWriter) {
	stats := s.Coordinator.Stats()
	for op, o := range map[string]replication.Outcomes{
		"put": stats.Puts, "delete": stats.Deletes, "get": stats.Gets, "list": stats.Lists,
	} {
		outcomes := map[string]uint64{"ok": o.OK, "too_few": o.Unavailable, "abandoned": o.Abandoned}
		if op == "put" || op == "delete" {
			outcomes["unknown"] = o.Unknown
		}
		for outcome, count := range outcomes {
			w.writeCounter("quorum_requests_total",
				"Key requests by outcome: "+
					"ok, too_few (no quorum, nothing written), "+
					"unknown (may have been written) or abandoned (canceled by the client).",
				count, "op", op, "outcome", outcome)
		}
	}
	for result, count := range map[string]uint64{
		"taken": stats.OffersTaken, "declined": stats.OffersDeclined, "unknown": stats.OffersUnknown,
	} {
		w.writeCounter("offers_total", "Writes that tried to complete in one round trip, by result: "+
			"taken, declined (repeated with two round trips) or unknown (a member did not respond).",
			count, "result", result)
	}
}

func (s Sources) writeRepair(w metricWriter) {
	sync := s.Syncer.Stats()
	progress := s.Syncer.Progress()
	conflicts := s.Coordinator.ConflictStats()
	pulls := map[string]uint64{"complete": sync.Complete, "incomplete": sync.Incomplete, "failed": sync.Failed}
	for result, count := range pulls {
		w.writeCounter("sync_pulls_total", "Anti-entropy pulls of missed writes, by result.", count, "result", result)
	}
	w.writeCounter("sync_records_total", "Records received by anti-entropy pulls.", sync.Records)
	w.writeCounter("sync_received_bytes_total", "Bytes of keys and values received by anti-entropy pulls.", sync.Bytes)
	w.writeGauge("sync_last_success_timestamp_seconds", "Unix time of the last completed pull, or 0 if there was none.",
		fromTime(sync.LastComplete))
	w.writeGauge("sync_pending_keys", "Keys that the current pull has yet to fetch.",
		float64(progress.Offered-min(progress.Pulled, progress.Offered)))
	w.writeCounter("digest_mismatches_total",
		"Comparisons that found a member with the same seen set but different records.", sync.Mismatches)
	w.writeCounter("digest_mended_records_total", "Corrupt records repaired by a pull.", sync.Repaired)
	w.writeCounter("digest_unexplained_records_total",
		"Records that other members have and this node lacks for no known reason. They are not copied.",
		sync.Unexplained)
	w.writeGauge("digest_differs",
		"1 if this node's records differ from those of most members although it has seen the same writes.",
		fromBool(s.Syncer.HasDiverged()))
	w.writeGauge("conflict_keys", "Keys with conflicting values.", float64(conflicts.Keys))
	w.writeGauge("conflict_bytes", "Bytes of conflicting values stored.", float64(conflicts.Bytes))
	w.writeCounter("conflict_dropped_values_total", "Conflicting values dropped because their size limit was reached.",
		conflicts.Dropped)
}

func (s Sources) writeDisk(w metricWriter) {
	stats := s.Store.Stats()
	w.writeGauge("keys", "Live keys on this node.", float64(s.Store.Len()))
	w.writeGauge("journal_bytes", "Size of the journal in bytes.", float64(stats.JournalBytes))
	w.writeGauge("journal_segments", "Number of journal segment files.", float64(stats.JournalSegments))
	w.writeGauge("unfiled_records", "Records in the journal that have not been written to their key files yet.",
		float64(stats.Unfiled))
	w.writeGauge("unfiled_bytes", "Bytes of values in the journal that have not been written to their key files yet.",
		float64(stats.UnfiledBytes))
	if stats.Held > 0 {
		w.writeGauge("unfiled_held_records",
			"Records held in the journal because their key files cannot be written, "+
				"labeled with the most common cause.", float64(stats.Held), "cause", stats.HeldCause)
	}
	w.writeCounter("checkpoints_total", "Checkpoints completed.", stats.Checkpoints)
	w.writeGauge("checkpoint_last_timestamp_seconds",
		"Unix time of the last completed checkpoint, or 0 if there was none.", fromTime(stats.LastCheckpoint))
	w.writeGauge("disk_latched", "1 if the disk failed and the node is read-only until it restarts.",
		fromBool(stats.Latched))
	w.writeGauge("disk_full", "1 if the last value was rejected for lack of disk space.", fromBool(stats.Full))
	w.writeGauge("disk_hangs", "1 if the disk has been unresponsive for several seconds.", fromBool(stats.Hangs))
	room := s.Store.Space()
	resources := map[string][2]uint64{"room": {room.Free, room.Size}, "inodes": {room.FreeFiles, room.Files}}
	for of, part := range resources {
		free := part[0]
		all := part[1]
		if all > 0 { // 0 means unknown or unlimited
			w.writeGauge("disk_left_ratio",
				"Free fraction of the disk's space and, if their number is fixed, of its inodes.",
				float64(free)/float64(all), "of", of)
		}
	}
	w.writeCounter("disk_no_room_total", "Operations that failed for lack of disk space.", stats.NoRoom)
	w.writeGauge("damaged_records", "Records that are currently unreadable.", float64(stats.Damaged))
	w.writeCounter("damaged_records_found_total", "Corrupt records detected.", stats.DamageFound)
	w.writeCounter("damaged_records_mended_total", "Corrupt records repaired.", stats.DamageMended)
}

func (s Sources) writePort(w metricWriter) {
	stats := s.Port.Stats()
	load := s.Load()
	for kind, count := range map[string]uint64{
		"gossip":   stats.Streams,
		"requests": stats.Requests,
		"silent":   stats.Silent,
		"unknown":  stats.Unknown,
		"crowded":  stats.Evicted,
	} {
		w.writeCounter("port_connections_total", "Connections to the node's port, by kind.", count, "kind", kind)
	}
	w.writeCounter("port_accept_errors_total", "Connections that could not be accepted.", stats.AcceptErrors)
	for kind, count := range map[string]uint64{"gossip": stats.Packets, "dropped": stats.PacketsDropped} {
		w.writeCounter("port_packets_total", "UDP packets received on the node's port, by kind (gossip or dropped).",
			count, "kind", kind)
	}
	w.writeGauge("http_connections", "Open connections for requests, including those from other nodes.",
		float64(load.Connections))
	w.writeCounter("http_connections_turned_out_total",
		"Idle connections closed because the connection limit was reached.", load.Evicted)
	w.writeCounter("tls_handshake_failures_total",
		"Incoming TLS handshakes that failed, for example because the client rejected the certificate.",
		load.FailedHandshakes)
	w.writeCounter("http_overloaded_requests_total", "Requests rejected because of overload or the connection limit.",
		load.Refused)
	w.writeCounter("log_dropped_lines_total", "Log lines dropped because the log output was blocked.", load.LogDropped)
	for use, bytes := range load.Memory {
		w.writeGauge("memory_share_bytes",
			"Memory budget in bytes, by use, such as the index, the cache or scripts.",
			float64(bytes), "use", use)
	}
}
