package inprocess

import "regexp"

// fields maps each way in which a message names a node's setting to the field of node.Config.
var fields = map[string]string{
	"--advertise":           "Advertise",
	"--allow-origin":        "AllowOrigins",
	"--atomic-db":           "AtomicDatabases",
	"--backup-interval":     "BackupInterval",
	"--backup-keep":         "BackupKeep",
	"--backup-recipient":    "BackupRecipients",
	"--backup-to":           "BackupTo",
	"--bind":                "Bind",
	"--bootstrap-expect":    "BootstrapExpect",
	"--cache-size":          "CacheBytes",
	"--checkpoint-size":     "CheckpointBytes",
	"--cluster":             "Cluster",
	"--cluster-size":        "ClusterSize",
	"--data":                "Data",
	"--default-consistency": "DefaultQuorum",
	"--drain-timeout":       "DrainTimeout",
	"--forget-after":        "ForgetAfter",
	"--insecure":            "Insecure",
	"--join":                "Join",
	"--join-only":           "JoinOnly",
	"--keep-conflicts":      "ConflictAge",
	"--keys any":            "AnyKeys",
	"--keys plain":          "PlainKeys",
	"--max-value":           "MaxValue",
	"--name":                "Name",
	"--no-rejoin":           "NoRejoin",
	"--open-to-clients":     "OpenToClients",
	"--port":                "Port",
	"--replica":             "Replica",
	"--replica-timeout":     "ReplicaTimeout",
	"--secret-file":         "SecretFile",
	"--sync-limit":          "SyncLimit",
	"--tls-ca-key":          "TLSCAKey",
	"--tls-cert":            "TLSCert",
	"--tls-key":             "TLSKey",
	"--tls-san":             "TLSSANs",
	"--token-file":          "TokenFile",
	"--tombstone-age":       "TombstoneAge",
	"--wait-after-leave":    "WaitAfterLeave",
	"--zone":                "Zone",
	"SNAKES_PASSWORD":       "Password",
}

// setting matches a flag or variable, in its second group. It also matches the text that must stay as
// it is: a command line in single quotes, and user input in double quotes.
var setting = regexp.MustCompile(`'snakes [^']*'|"(?:[^"\\]|\\.)*"|` +
	`(^|[\s(])(--keys [a-z]+|--[a-z-]+|SNAKES_[A-Z_]+)`)

// NameFields replaces the node flags in a message with their fields. For example, "the node runs
// with --keys plain" becomes "the node runs with Config.PlainKeys".
func NameFields(message string) string {
	return setting.ReplaceAllStringFunc(message, func(match string) string {
		groups := setting.FindStringSubmatch(match)
		if field, found := fields[groups[2]]; found {
			return groups[1] + "Config." + field
		}
		return match
	})
}
