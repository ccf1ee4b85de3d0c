package redisimport

import (
	"slices"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node/keyfile"
)

// dataType has the commands for a type of value.
type dataType struct {
	length, read, write string
	readArgs            []string // after the key
	scan                string   // empty if the order of writes matters
	width               int      // the number of items per member, or 0 if it varies
}

// dataTypes has the supported types, by the names that TYPE returns.
var dataTypes = map[string]dataType{
	"string": {"STRLEN", "GET", "SET", nil, "", 1},
	"hash":   {"HLEN", "HGETALL", "HSET", nil, "HSCAN", 2},
	"set":    {"SCARD", "SMEMBERS", "SADD", nil, "SSCAN", 1},
	"zset":   {"ZCARD", "ZRANGE", "ZADD", []string{"0", "-1", "WITHSCORES"}, "ZSCAN", 2},
	"list":   {"LLEN", "LRANGE", "RPUSH", []string{"0", "-1"}, "", 1},
	"stream": {"XLEN", "XRANGE", "XADD", nil, "", 0},
}

// member is a part of a value, in the order of a reply: a string's value, an element, a field and
// its value, an element and its score, or a stream entry's ID followed by its fields and values.
// groups.go describes the other members of a stream.
type member = []string

// memoryOf estimates the memory usage of m.
func memoryOf(m member) (size int64) {
	for _, item := range m {
		size += int64(len(item)) + itemOverhead
	}
	return size
}

// record is a key that is being copied.
type record struct {
	name, kind string
	length     int64     // of a string in bytes, or of a collection in members
	size       int64     // in bytes; an estimate until the value has been read
	expires    time.Time // zero if the key has no TTL
	lastID     string    // of a stream
	idOptions  []string  // further arguments of XSETID

	hasFieldTTLs bool
	lostPending  int // entries that a consumer group has released, or that the stream no longer contains

	members []member // read and not yet written
	memory  int64    // of members
}

func (r *record) isString() bool { return r.kind == "string" }

func (r *record) isStream() bool { return r.kind == "stream" }

// setCounters sets the number of entries that a stream has ever had, and its highest deleted ID.
func (r *record) setCounters(added, maxDeleted string) {
	r.idOptions = []string{"ENTRIESADDED", added, "MAXDELETEDID", maxDeleted}
}

// lengthOf returns how much members add to the length of the collection, if all of them are new.
func (r *record) lengthOf(members ...member) (length int64) {
	for _, m := range members {
		if !r.isStream() || !isGroupRow(m) {
			length++
		}
	}
	return length
}

// measure adds m to the length and the stored size.
func (r *record) measure(m member) error {
	r.length += r.lengthOf(m)
	if r.isStream() {
		r.size += memoryOf(m) - int64(len(m))*(itemOverhead-minMemberSize)
		return nil
	}
	size, err := keyfile.StoredSize(r.kind, m)
	if r.length > 1 {
		size-- // the opening bracket is already counted
	}
	r.size += size
	if r.isString() {
		r.length = size
	}
	return err
}

// addCommands returns the commands that add members to the collection at name.
func (r *record) addCommands(name string, members []member) (commands [][]string) {
	command := []string{dataTypes[r.kind].write, name}
	for _, m := range members {
		switch {
		case r.isStream() && isGroupRow(m):
			commands = append(commands, groupCommands(name, m)...)
		case r.isStream():
			commands = append(commands, slices.Concat(command, m))
		case r.kind == "zset":
			command = append(command, m[1], m[0])
		default:
			command = append(command, m...)
		}
	}
	switch {
	case !r.isStream():
		return [][]string{command}
	case r.length == 0: // unlike other collections, a stream can be empty
		return slices.Insert(commands, 0, []string{"XADD", name, "MAXLEN", "0", "*", "", ""})
	}
	return commands
}

// finalCommands returns the commands that set the TTL and the last ID of the collection at name.
func (r *record) finalCommands(name string) (commands [][]string) {
	if r.isStream() {
		commands = append(commands, append([]string{"XSETID", name, r.lastID}, r.idOptions...))
	}
	if !r.expires.IsZero() {
		commands = append(commands, []string{"PEXPIREAT", name, r.expiryTime()})
	}
	return commands
}

// expiryTime returns the expiry time in Unix milliseconds. Unlike a TTL, it does not depend on how long a write
// waits.
func (r *record) expiryTime() string { return strconv.FormatInt(r.expires.UnixMilli(), 10) }
