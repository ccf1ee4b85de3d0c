package main

import (
	"path/filepath"
	"strings"

	"github.com/protocol7/snakes/node"
)

// This file recognizes the remains of a Redis server that a node has replaced: its command line and its
// environment.

const (
	redisServerHint = "snakes takes neither the command line nor the configuration file of redis-server. " +
		"Run it without a command; 'snakes --help' lists its flags."
	durabilityHint = "Remove it: snakes syncs every write to disk. For snapshots, use --backup-to."
	evictionHint   = "To limit a cache, give it a token: snakes token create NAME --db 0 --max-size SIZE --evict"
	replicaHint    = "To add a node to a cluster, use --join HOST:PORT."
)

// redisServerFlags has a hint for each common flag of redis-server.
var redisServerFlags = map[string]string{
	"requirepass":            "Set SNAKES_PASSWORD in the environment, or use --token-file for several tokens.",
	"aclfile":                "Use --token-file.",
	"masterauth":             "Nodes authenticate each other with --secret-file.",
	"protected-mode":         "To listen on the network without a password, use --bind 0.0.0.0 --insecure.",
	"appendonly":             durabilityHint,
	"appendfsync":            durabilityHint,
	"save":                   durabilityHint,
	"dbfilename":             "To start with an RDB file, use --redis-dir DIRECTORY.",
	"dir":                    "Use --data, and --redis-dir to import the files of Redis.",
	"databases":              "Omit it. A database from 0 to 9999 is created at its first use.",
	"loglevel":               "Use --log-level.",
	"maxmemory":              evictionHint,
	"maxmemory-policy":       evictionHint,
	"notify-keyspace-events": "Send CONFIG SET notify-keyspace-events once; the cluster stores the setting.",
	"replicaof":              replicaHint,
	"slaveof":                replicaHint,
	"tls-cert-file":          "Use --tls-cert.",
	"tls-key-file":           "Use --tls-key.",
}

func isRedisServerArgument(arg string) bool {
	name := filepath.Base(arg)
	return name == "redis-server" || name == "valkey-server" || strings.HasSuffix(name, ".conf")
}

// warnOfRedisPassword warns of a password that the node does not use.
func (p program) warnOfRedisPassword(cfg node.Config) {
	if p.getenv("REDIS_PASSWORD") != "" && cfg.TokenFile == "" && cfg.Password == "" {
		cfg.Logger.Warn("ignoring REDIS_PASSWORD, so clients need no password; to require one, set SNAKES_PASSWORD")
	}
}
