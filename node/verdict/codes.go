package verdict

// Code identifies a kind of [Problem]. Scripts match on codes, so a released code never changes.
// Each code has a row in the table of problem codes in node/docs/command-line.md.
type Code string

// Codes for the cluster as a whole.
const (
	CodeNoResponse         Code = "no-response"
	CodeNoQuorum           Code = "no-quorum"
	CodeTooFewDisks        Code = "too-few-disks"
	CodeNoWrites           Code = "no-writes"
	CodePartition          Code = "partition"
	CodeTwoClusters        Code = "two-clusters"
	CodeRosterDisagreement Code = "roster-disagreement"
	CodeSizeDisagreement   Code = "cluster-size-disagreement"
	CodeSizeMismatch       Code = "cluster-size-mismatch"
	CodeMemberReplaced     Code = "member-replaced"
	CodeMixedVersions      Code = "mixed-versions"
	CodeFeatureUnavailable Code = "feature-unavailable"
	CodeSingleNode         Code = "single-node"
	CodeAllKeysDeleted     Code = "all-keys-deleted"
)

// Codes for the state of a member.
const (
	CodeMemberDown       Code = "member-down"
	CodeMemberStarting   Code = "member-starting"
	CodeMemberAwaitsDisk Code = "member-awaits-disk"
	CodeMemberSuspect    Code = "member-suspect"
	CodeMemberNotQueried Code = "member-not-queried"
	CodeMemberLate       Code = "member-late"
	CodeLinkBroken       Code = "link-broken"
	CodeNotJoined        Code = "not-joined"
	CodeBootstrapWaiting Code = "bootstrap-waiting"
	CodeCatchingUp       Code = "catching-up"
	CodeDraining         Code = "draining"
	CodeNotReady         Code = "not-ready"
	CodeDiverged         Code = "diverged"
)

// Codes for roles and zones.
const (
	CodeReplicaDown     Code = "replica-down"
	CodeReplicaIsMember Code = "replica-is-member"
	CodeManyMembers     Code = "many-members"
	CodeZoneMajority    Code = "zone-holds-quorum"
)

// Codes for memory.
const (
	CodeMemoryLow         Code = "memory-low"
	CodeMemoryFull        Code = "memory-full"
	CodeTooManyKeys       Code = "too-many-keys"
	CodeEvictionBehind    Code = "eviction-behind"
	CodeTooManyTombstones Code = "too-many-tombstones"
	CodePurgingBlocked    Code = "purging-blocked"
	CodeExpiryBehind      Code = "expiry-behind"
)

// Codes for disks.
const (
	CodeDiskFull       Code = "disk-full"
	CodeDiskFailed     Code = "disk-failed"
	CodeDiskHung       Code = "disk-hung"
	CodeDiskSpaceLow   Code = "disk-space-low"
	CodeInodesLow      Code = "inodes-low"
	CodeFileUnwritable Code = "file-unwritable"
	CodeRecordsCorrupt Code = "records-corrupt"
	CodeJournalCorrupt Code = "journal-corrupt"
)

// Codes for configuration, clocks and clients.
const (
	CodeInsecure            Code = "insecure"
	CodeOpenToClients       Code = "open-to-clients"
	CodeCertificateExpiring Code = "certificate-expiring"
	CodeCertificateExpired  Code = "certificate-expired"
	CodeCredentialsInvalid  Code = "credentials-invalid"
	CodeTokenFilesDiffer    Code = "token-files-differ"
	CodeSettingsDiffer      Code = "settings-differ"
	CodeUnscopedEviction    Code = "unscoped-eviction"
	CodeQuotaReached        Code = "quota-reached"
	CodeClockSkew           Code = "clock-skew"
	CodeClockUnsynchronized Code = "clock-unsynchronized"
	CodeRedisRejected       Code = "redis-commands-rejected"
	CodeCollectionLarge     Code = "collection-near-limit"
)

// Codes for backups.
const (
	CodeBackupFailed    Code = "backup-failed"
	CodeBackupOverdue   Code = "backup-overdue"
	CodeBackupRetention Code = "backup-retention"
	CodeBackupSettings  Code = "backup-settings"
	CodeRestoring       Code = "database-restoring"
)

// Codes for atomic databases.
const (
	CodeDatabaseSuspect    Code = "database-suspect"
	CodeDatabaseUnreadable Code = "database-unreadable"
	CodeDatabaseStalled    Code = "database-stalled"
	CodeDatabasePending    Code = "database-pending"
	CodeDatabaseOrdinary   Code = "database-ordinary"
)

// diskCode returns the code for a disk that accepts no values. See [Disks.Add] for the states.
func diskCode(state string) Code {
	switch state {
	case "full":
		return CodeDiskFull
	case "hangs":
		return CodeDiskHung
	}
	return CodeDiskFailed
}
