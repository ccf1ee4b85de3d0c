package main

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"
)

// redisDirState is what a starting node knows about the files in --redis-dir.
type redisDirState struct {
	digests   []string // of the files
	receipt   string   // of the import into the data directory, or ""
	marker    string   // the receipt of the last import of any node
	hasMarker bool
	isNew     bool   // the data directory has no store
	isMember  bool   // the node gets its data from other nodes
	code      string // --redis-reimport
}

type redisDirAction int

const (
	ignoreFiles redisDirAction = iota
	importFiles
	refuseStart
)

// decide returns the action, and the reason for a refusal or a warning.
func (s redisDirState) decide() (_ redisDirAction, problem string) {
	const changed = "the files have changed since they were imported, so Redis may have newer data"
	switch {
	case s.receipt != "" && s.isListedIn(s.receipt):
		return ignoreFiles, ""
	case s.receipt != "":
		return refuseStart, changed
	case s.isNew && !s.isMember && (!s.hasMarker || s.code == s.reimportCode()):
		return importFiles, ""
	case s.hasOldMarker() && s.isNew:
		return ignoreFiles, "an earlier node has replaced them, although this data directory is new"
	case s.hasOldMarker():
		return ignoreFiles, ""
	case s.hasMarker && !s.isListedIn(s.marker):
		return refuseStart, changed
	case s.isMember && !s.hasMarker:
		return ignoreFiles, "only the first node of a cluster imports, and it must start without --join"
	case !s.hasMarker:
		return refuseStart, "the data directory was created without these files"
	case s.isNew && !s.isMember:
		return refuseStart, "the files were imported into another data directory, and lack all later writes; " +
			"check that --data is correct"
	}
	return ignoreFiles, ""
}

// hasOldMarker reports whether the marker is from 1.14.0, which did not identify the files.
func (s redisDirState) hasOldMarker() bool { return s.hasMarker && s.marker == "" }

// isListedIn reports whether a receipt has the digests of all files. Deleting or renaming a file is not a change.
func (s redisDirState) isListedIn(receipt string) bool {
	return !slices.ContainsFunc(s.digests, func(digest string) bool { return !strings.Contains(receipt, digest) })
}

func (s redisDirState) newReceipt(source string, now time.Time) string {
	return fmt.Sprintf("imported %q at %s\nsha256 %s\n",
		source, now.UTC().Format(time.RFC3339Nano), strings.Join(s.digests, "\nsha256 "))
}

// reimportCode returns the value of --redis-reimport that overrides the marker. It changes with each import, so a flag
// that is left in the configuration has no effect.
func (s redisDirState) reimportCode() string {
	return fmt.Sprintf("redis-%.4x", sha256.Sum256([]byte(s.marker+strings.Join(s.digests, ""))))
}

// adviseImport needs only changes to the node's configuration, because a container may have no shell.
func (s redisDirState) adviseImport() string {
	advice := "To start a new cluster with the data of Redis, set --data (SNAKES_DATA) to a new directory"
	if s.isMember {
		advice += ", omit --join"
	}
	if s.hasMarker {
		advice += ", and set --redis-reimport (SNAKES_REDIS_REIMPORT) to " + s.reimportCode()
	}
	return advice
}
