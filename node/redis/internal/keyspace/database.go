package keyspace

import (
	"context"
	"iter"
	"math/rand/v2"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/redis/internal/glob"
	"github.com/protocol7/snakes/replication"
)

// Coordinator lists and deletes keys across the cluster.
type Coordinator interface {
	List(ctx context.Context, span replication.Span, level replication.Level) (replication.Listing, replication.Receipt, error)
	Flush(ctx context.Context, prefix string, skip func(key string) bool, level replication.Level) (deleted int, err error)
}

// Store holds the records of this node.
type Store interface {
	Range(span replication.Span) (replication.Stretch, error)
	Len() int
}

// Keyspace holds the databases of a node. It is safe for concurrent use.
type Keyspace struct {
	Coordinator Coordinator
	Store       Store
	// PlainKeys restricts keys to letters and digits.
	PlainKeys bool

	cursors cursors
}

// Database is one numbered database as a connection sees it. A nil pattern matches every name.
type Database struct {
	*Keyspace
	// Number is from 0 to MaxDatabase, and Level is the consistency level of listings.
	Number int
	Level  replication.Level
	prefix string
}

// Database returns the database with the given number.
func (k *Keyspace) Database(number int, level replication.Level) *Database {
	return &Database{Keyspace: k, Number: number, Level: level, prefix: prefixOf(number)}
}

// FlushAll deletes the keys of all databases. It returns their number, even with an error.
func (k *Keyspace) FlushAll(ctx context.Context) (deleted int, err error) {
	return k.Coordinator.Flush(ctx, "", nil, replication.LevelDefault)
}

// Flush deletes the keys of the database. It returns their number, even with an error.
//
// Database 0 sees the keys of all databases, but does not delete them. A URL without a number selects
// database 0, so one application that clears its cache would otherwise wipe all others.
func (d *Database) Flush(ctx context.Context) (deleted int, err error) {
	var skip func(key string) bool
	if d.Number == 0 {
		skip = isInNumberedDatabase
	}
	return d.Coordinator.Flush(ctx, d.prefix, skip, replication.LevelDefault)
}

// Size returns the number of keys that this node has.
func (d *Database) Size() (size int64, err error) {
	if d.Number == 0 {
		return int64(d.Store.Len()), nil
	}
	err = d.walk(d.prefix, func(e replication.Entry) bool {
		if !e.Deleted {
			size++
		}
		return true
	})
	return size, err
}

// RandomKey returns the name of a key that this node has, or nil if there is none.
func (d *Database) RandomKey() ([]byte, error) {
	chosen, count := "", 0
	err := d.walk(d.prefix, func(e replication.Entry) bool {
		if !e.Deleted {
			if count++; rand.IntN(count) == 0 { // reservoir sampling
				chosen = e.Key
			}
		}
		return true
	})
	if err != nil || count == 0 {
		return nil, err
	}
	name, _ := d.match(chosen, nil)
	return name, nil
}

// walk calls visit for this node's records with a prefix, including tombstones, until it returns false.
func (k *Keyspace) walk(prefix string, visit func(replication.Entry) bool) error {
	span := replication.Span{Prefix: prefix, Limit: replication.MaxSpan}
	for {
		stretch, err := k.Store.Range(span)
		if err != nil {
			return err
		}
		for _, e := range stretch.Entries {
			if span.After = e.Key; !visit(e) {
				return nil
			}
		}
		if !stretch.More {
			return nil
		}
	}
}

// Scan returns about count names and the next cursor. Cursor 0 is both the start and the end. A scan
// returns every key that exists throughout at least once, even if its calls go to different nodes.
func (d *Database) Scan(cursor uint64, pattern []byte, count int) (next uint64, names [][]byte, err error) {
	span := replication.Span{Prefix: d.keyPrefix(pattern), Limit: replication.MaxSpan}
	if cursor != 0 {
		span.After = d.resolveCursor(cursor, span.Prefix)
	}
	if pattern == nil {
		span.Limit = min(count, span.Limit)
	}
	names, last, err := d.list(span, pattern, count)
	if last != "" {
		next = d.cursors.add(last)
	}
	return next, names, err
}

// Keys yields all matching names, one page at a time. It stops after an error.
func (d *Database) Keys(pattern []byte) iter.Seq2[[][]byte, error] {
	return func(yield func([][]byte, error) bool) {
		span := replication.Span{Prefix: d.keyPrefix(pattern), Limit: replication.MaxSpan}
		for {
			names, last, err := d.list(span, pattern, span.Limit)
			if span.After = last; !yield(names, err) || last == "" {
				return
			}
		}
	}
}

// list returns up to count matching names from span, and the key to continue after. That key is empty
// at the end and after an error.
func (d *Database) list(span replication.Span, pattern []byte, count int) (names [][]byte, last string, err error) {
	listing, _, err := d.Coordinator.List(context.Background(), span, d.Level)
	if err != nil {
		return nil, "", err
	}
	for i, e := range listing.Keys {
		if name, ok := d.match(e.Key, pattern); ok {
			names = append(names, name)
		}
		if len(names) == count && i < len(listing.Keys)-1 {
			return names, e.Key, nil
		}
	}
	return names, listing.Next, nil
}

// keyPrefix returns a prefix of all keys whose names match pattern.
func (d *Database) keyPrefix(pattern []byte) string {
	name := d.prefix + glob.LiteralPrefix(pattern)
	// SpellName escapes a segment such as "." only if it is complete, so such a last segment is dropped.
	if last := strings.LastIndexByte(name, '/') + 1; strings.Trim(name[last:], "\x01.-") == "" {
		name = name[:last]
	}
	key, err := client.SpellName(name + "0")
	if err != nil { // no key is that long, so choose a prefix that selects almost nothing
		return strings.Repeat("0", replication.MaxKeyBytes-1)
	}
	return strings.TrimSuffix(key, "0")
}

// match returns the name of a key in the database, and whether it matches pattern.
func (d *Database) match(key string, pattern []byte) (name []byte, ok bool) {
	text, ok := strings.CutPrefix(client.NameOf(key), d.prefix)
	name = []byte(text)
	return name, ok && (pattern == nil || glob.Match(pattern, name))
}
