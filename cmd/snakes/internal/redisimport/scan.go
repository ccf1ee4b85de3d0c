package redisimport

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node/client/redis"
	"github.com/protocol7/snakes/node/keyfile"
)

const (
	// scanCount is the number of keys to request per SCAN.
	scanCount = "1000"
	// maxName is the length of the longest key that nodes accept.
	maxName = 64 << 10
	// fetchBytes limits the estimated size of the values in one pipeline, which the source has to
	// buffer.
	fetchBytes = 4 << 20
	// minMemberSize is the stored size of an empty member: its quotes and a comma.
	minMemberSize = 3
	// maxTTL keeps expiry times within the range of time.Duration and of the nodes.
	maxTTL = 200 * year
	year   = 365 * 24 * time.Hour
)

// scanLimit keeps one byte more of a name than nodes accept, to reveal that it is too long.
var scanLimit = redis.Limit{Item: maxName + 1, Total: 256 << 20}

// keyErrorCodes are the errors from the source that affect only one key.
var keyErrorCodes = []string{"NOPERM", "WRONGTYPE", "MOVED", "ASK"}

// dataType has the commands for a type of value.
type dataType struct {
	length, read, write string
	readArgs            []string // after the key
}

// dataTypes has the supported types, by the names that TYPE returns.
var dataTypes = map[string]dataType{
	"string": {"STRLEN", "GET", "SET", nil},
	"hash":   {"HLEN", "HGETALL", "HSET", nil},
	"set":    {"SCARD", "SMEMBERS", "SADD", nil},
	"zset":   {"ZCARD", "ZRANGE", "ZADD", []string{"0", "-1", "WITHSCORES"}},
	"list":   {"LLEN", "LRANGE", "RPUSH", []string{"0", "-1"}},
}

// record is a key that is being copied.
type record struct {
	name, kind string
	length     int64     // of a string in bytes, or of a collection in members
	size       int64     // in bytes; an estimate until the value has been read
	items      []string  // the value, as the arguments of the write command
	expires    time.Time // zero if the key has no TTL
}

func (r *record) isString() bool { return r.kind == "string" }

// scanner reads all keys of the source.
type scanner struct {
	conn     *conn
	maxValue int64
	tally    *tally
	emit     func(*record) error
}

// run calls emit for each key that can be copied, and counts the others.
func (s *scanner) run() error {
	for cursor := "0"; ; {
		s.conn.send("SCAN", cursor, "COUNT", scanCount)
		reply, err := s.conn.receive(scanLimit)
		if err == nil && len(reply) == 0 {
			err = redis.ErrProtocol
		}
		if err != nil {
			return err
		}
		if err := s.readPage(reply[1:]); err != nil {
			return err
		}
		if cursor = reply[0]; cursor == "0" {
			return nil
		}
	}
}

// readPage reads the keys of one SCAN reply. It finds the values that are too large without
// requesting them, because that would block the source and fill its memory.
func (s *scanner) readPage(names []string) (err error) {
	var records []*record
	for _, name := range names {
		if len(name) > maxName {
			s.tally.add(&record{name: name}, failed("the key is longer than %d bytes", maxName))
		} else {
			records = append(records, &record{name: name})
		}
	}
	steps := []step{
		{s.sendType, s.receiveType},
		{s.sendLength, s.receiveLength},
		{s.sendUsage, s.receiveUsage},
	}
	for _, st := range steps {
		if records, err = s.pipeline(records, st); err != nil {
			return err
		}
	}
	for len(records) > 0 {
		n := 0
		for size := int64(0); n < len(records) && size < fetchBytes; n++ {
			size += records[n].size
		}
		// TTLs count from the request, because emit can delay reading the replies.
		requested := time.Now()
		receive := func(r *record) error { return s.receiveValue(*r, requested) }
		if _, err := s.pipeline(records[:n], step{s.sendRead, receive}); err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// step is one round trip for a key. receive returns an outcome to drop the key.
type step struct {
	send    func(*record)
	receive func(*record) error
}

// pipeline runs a step for all records, and returns those that remain.
func (s *scanner) pipeline(records []*record, st step) (remaining []*record, err error) {
	for _, r := range records {
		st.send(r)
	}
	for _, r := range records {
		err := st.receive(r)
		rejection, ok := errors.AsType[redis.ServerError](err)
		if ok && slices.Contains(keyErrorCodes, rejection.Code()) {
			err = failed("the source replied: %v", rejection)
		}
		switch o, isOutcome := errors.AsType[outcome](err); {
		case isOutcome:
			s.tally.add(r, o)
		case err != nil:
			return nil, err
		default:
			remaining = append(remaining, r)
		}
	}
	return remaining, nil
}

func (s *scanner) sendType(r *record) { s.conn.send("TYPE", r.name) }

func (s *scanner) receiveType(r *record) (err error) {
	r.kind, err = s.conn.receiveText()
	switch _, isSupported := dataTypes[r.kind]; {
	case err != nil || isSupported:
		return err
	case r.kind == "none":
		return outcome{result: resultExpired}
	}
	return outcome{resultUnsupported, fmt.Sprintf("snakes does not support the type %s", r.kind)}
}

func (s *scanner) sendLength(r *record) { s.conn.send(dataTypes[r.kind].length, r.name) }

func (s *scanner) receiveLength(r *record) (err error) {
	r.length, err = s.conn.receiveInt()
	if err != nil {
		return err
	}
	r.size = r.length
	if !r.isString() {
		r.size *= minMemberSize
	}
	if r.size > s.maxValue {
		return s.tooLarge(r)
	}
	return nil
}

func (s *scanner) sendUsage(r *record) {
	if !r.isString() {
		s.conn.send("MEMORY", "USAGE", r.name, "SAMPLES", "0")
	}
}

// receiveUsage drops a collection with few but huge members. The threshold leaves a wide margin for
// the overhead of the source's data structures.
func (s *scanner) receiveUsage(r *record) error {
	if r.isString() {
		return nil
	}
	reply, err := s.conn.receive(smallReply)
	if _, isRejected := errors.AsType[redis.ServerError](err); isRejected {
		return nil // the source does not allow MEMORY; the limit on the reply still applies
	}
	if err != nil || len(reply) == 0 {
		return err
	}
	usage, _ := strconv.ParseInt(reply[0], 10, 64) // it is only a hint
	r.size = max(r.size, usage)
	if usage > 4*s.maxValue+256*r.length+1<<20 {
		return s.tooLarge(r)
	}
	return nil
}

func (s *scanner) sendRead(r *record) {
	t := dataTypes[r.kind]
	s.conn.send(append([]string{t.read, r.name}, t.readArgs...)...)
	s.conn.send("PTTL", r.name)
}

// receiveValue emits a copy of a record with its value, so that the page does not keep the value in
// memory.
func (s *scanner) receiveValue(r record, requested time.Time) error {
	limit := s.maxValue + 1
	if r.kind == "zset" {
		limit *= 4 // the source may format scores with more digits than a node does
	}
	items, err := s.conn.receive(redis.Limit{Item: limit, Total: limit})
	if isBroken(err) && !errors.Is(err, redis.ErrTooLarge) {
		return err
	}
	ttl, ttlErr := s.conn.receiveInt()
	switch {
	case ttlErr != nil:
		return ttlErr
	case errors.Is(err, redis.ErrTooLarge):
		return s.tooLarge(&r)
	case err != nil:
		return err
	case len(items) == 0 || ttl == -2:
		return outcome{result: resultExpired}
	case ttl > maxTTL.Milliseconds():
		return failed("its TTL exceeds %d years", maxTTL/year)
	case ttl >= 0:
		r.expires = requested.Add(time.Duration(ttl) * time.Millisecond)
	}
	// The size must be checked here, because a node would reject it only after deleting the old
	// value.
	r.size, err = keyfile.StoredSize(r.kind, items)
	if err != nil {
		return failed("the source sent an invalid value: %v", err)
	}
	if r.size > s.maxValue {
		return s.tooLarge(&r)
	}
	r.items = items
	if r.kind == "zset" {
		for pair := range slices.Chunk(items, 2) {
			slices.Reverse(pair) // ZADD takes the score first
		}
	}
	return s.emit(&r)
}

func (s *scanner) tooLarge(r *record) outcome {
	unit := "members"
	if r.isString() {
		unit = "bytes"
	}
	return failed("the %s (%s: %d) exceeds the nodes' --max-value of %d bytes", r.kind, unit, r.length, s.maxValue)
}
