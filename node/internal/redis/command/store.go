package command

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// This file holds the commands that read some keys and then overwrite another one: COPY and the
// commands that end in STORE. The destination is written once, or not at all.

// storeMembers replaces the destination and its TTL by a collection with the given members, and returns their
// number. It deletes the key if there are none. It takes ownership of list.
func storeMembers(tx Tx, kind collection.Type, list []member) resp.Reply {
	for i, m := range list {
		list[i] = member{Name: m.Name}
		if kind == collection.SortedSet {
			list[i].Score = withoutNegativeZero(m.Score)
		}
	}
	return tx.Apply(resultKey, func(entry *Entry, _ [][]byte, now time.Time) resp.Reply {
		if len(list) == 0 {
			del(entry, nil, now)
			return number(0)
		}
		next := Entry{MaxValue: entry.MaxValue, Pages: entry.Pages}
		if problem := noMembers(&next, kind).add(list...); problem.Kind == resp.Error {
			return problem
		}
		*entry = next
		return number(len(list))
	}, nil)
}

// withoutDestination returns a command without its first argument.
func withoutDestination(args [][]byte) [][]byte { return slices.Concat(args[:1], args[2:]) }

// sortedSetStoreKeys returns the keys of ZUNIONSTORE and its variants, starting with the destination.
func sortedSetStoreKeys(args [][]byte) ([][]byte, resp.Reply) {
	sources, problem := sortedSetKeys(withoutDestination(args))
	if problem.Kind == resp.Error {
		return nil, problem
	}
	return slices.Concat(args[1:2], sources), resp.Reply{}
}

// zrangeStore executes ZRANGESTORE destination source start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count].
func zrangeStore(tx Tx, args [][]byte) resp.Reply {
	var list []member
	read := onSortedSet(func(c *members, args [][]byte) (problem resp.Reply) {
		list, problem = (&rangeQuery{isStored: true}).selectMembers(c, args)
		return problem
	})
	if problem := tx.Apply(resultKey+1, read, args[1:]); problem.Kind == resp.Error {
		return problem
	}
	return storeMembers(tx, collection.SortedSet, list)
}

var errCopyToItself = resp.Errorf("ERR source and destination objects are the same")

// copyKey executes COPY source destination [DB number] [REPLACE].
func copyKey(tx Tx, args [][]byte) resp.Reply {
	c := new(copying)
	database := -1
	for options := args[3:]; len(options) > 0; options = options[1:] {
		switch {
		case isOption(options[0], "replace"):
			c.replaces = true
		case isOption(options[0], "db") && len(options) > 1:
			options = options[1:]
			var err error
			if database, err = strconv.Atoi(string(options[0])); err != nil {
				return errNotInteger
			}
			if database < 0 || database > keyspace.MaxDatabase {
				return errNoSuchDatabase
			}
		default:
			return errSyntax
		}
	}
	if database >= 0 {
		if problem := unlessFailed(tx.CheckDatabase(database), tx.CheckKeys()); problem.Kind == resp.Error {
			return problem
		}
	}
	if bytes.Equal(args[1], args[2]) {
		return errCopyToItself
	}
	if found := tx.Apply(sourceKey, c.read, nil); isZeroOrError(found) {
		return found
	}
	return tx.Apply(destinationKey, c.write, nil)
}

// copying holds the steps of one COPY, which copies the value with its type and expiry time.
type copying struct {
	replaces bool
	copied   Entry
}

func (c *copying) read(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
	entry.Encode()
	c.copied = *entry
	c.copied.members = nil
	return resp.OneIf(entry.Exists)
}

func (c *copying) write(entry *Entry, _ [][]byte, now time.Time) resp.Reply {
	if entry.Exists && !c.replaces {
		return number(0)
	}
	next := c.copied
	next.Pages = entry.Pages
	if collection.IsPaged(next.ContentType) {
		source, problem := c.copied.decode(next.Type)
		if source == nil {
			return problem
		}
		next.members = &members{container: source.paged().Copy(next.Pages), kind: next.Type}
		next.Value = nil
	}
	*entry = next
	entry.Changed = true
	if !entry.ExpiresAt.IsZero() {
		entry.setExpiry(entry.ExpiresAt, now) // It may have passed since the read.
	}
	return number(1)
}
