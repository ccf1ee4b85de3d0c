// Package dbnumber parses the database number at the start of a key.
//
// This package is not a public API and may change in any release.
//
// The number is only syntax. Routing, tokens, the counters of the index and --db use it, because they must work before
// the database exists. A key belongs to a database only if that database exists, which Store.DatabaseOf in
// node/internal/database/store decides for a cluster, and Reader.HasDatabase in node/backup for a backup.
package dbnumber
