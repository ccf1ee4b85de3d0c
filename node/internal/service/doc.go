// Package service groups the services that a node builds on replicated keys and on its peers:
// locks, pub/sub, keyspace notifications, Sentinel, stored tokens, the history of keys, scheduled backups and restores.
//
// It may import the groups frontend and database.
package service
