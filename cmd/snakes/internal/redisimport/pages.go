package redisimport

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
)

// pageMembers limits the members that are requested with one command.
const pageMembers = 10_000

// pageLimit limits a reply with members if the target accepts collections of any size.
var pageLimit = redis.Limit{Item: 256 << 20, Total: 256 << 20}

var errShifted = failed("the list changed while it was read; stop the applications that write to it")

// pager reads a stream or a large collection with several commands.
type pager struct {
	*scanner
	record *record
	count  int // members per page
}

func newPager(s *scanner, r *record) *pager {
	count := min(fetchBytes/(r.size/max(r.length, 1)+1), pageMembers)
	return &pager{scanner: s, record: r, count: max(int(count), 2)} // pages can overlap by one
}

// read is a valueReader.
func (p *pager) read(add func(member) error) (err error) {
	switch p.record.kind {
	case "stream":
		err = p.readStream(add)
	case "list":
		err = p.readRanges(add)
	case "zset":
		// Members are cheaper to write in the order of their scores, but only a scan tolerates changes.
		if err = p.readRanges(add); errors.Is(err, errShifted) {
			err = p.scan(add)
		}
	default:
		err = p.scan(add)
	}
	if err != nil {
		return err
	}
	p.sendExpiry(p.record)
	return p.receiveExpiry(p.record, time.Now())
}

func (p *pager) scan(add func(member) error) error {
	command := dataTypes[p.record.kind].scan
	for cursor := "0"; ; {
		next, items, err := p.conn.scan(pageLimit, command, p.record.name, cursor, "COUNT", strconv.Itoa(p.count))
		if err != nil {
			return err
		}
		if err := addItems(p.record, items, add); err != nil || next == "0" {
			return err
		}
		cursor = next
	}
}

// readRanges reads by position. Each page starts with the last member of the previous one, which
// reveals that positions have shifted.
func (p *pager) readRanges(add func(member) error) error {
	t := dataTypes[p.record.kind]
	var last member
	for start := 0; ; start += p.count - 1 {
		command := []string{t.read, p.record.name, strconv.Itoa(start), strconv.Itoa(start + p.count - 1)}
		p.conn.send(append(command, t.readArgs[2:]...)...)
		items, err := p.conn.receive(pageLimit)
		if err != nil {
			return err
		}
		if len(items) < len(last) || !slices.Equal(items[:len(last)], last) {
			return errShifted
		}
		if err := addItems(p.record, items[len(last):], add); err != nil || len(items) < p.count*t.width {
			return err
		}
		last = items[len(items)-t.width:]
	}
}

// addItems calls add for each member in the items of a reply.
func addItems(r *record, items []string, add func(member) error) error {
	for m := range slices.Chunk(items, dataTypes[r.kind].width) {
		if err := add(m); err != nil {
			return err
		}
	}
	return nil
}

// readStream reads the entries up to the last ID that the stream has at the start, and then its groups.
func (p *pager) readStream(add func(member) error) error {
	hasGroups, err := p.readStreamInfo()
	if err == nil {
		err = p.readEntries(add)
	}
	if err != nil || !hasGroups {
		return err
	}
	return p.readGroups(add)
}

func (p *pager) readEntries(add func(member) error) error {
	for start := "-"; ; { // an exclusive start would need Redis 6.2
		entries, err := p.conn.requestEntries(p.record, start, p.count)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if entry[0] == start {
				continue
			}
			if err := add(entry); err != nil {
				return err
			}
			start = entry[0]
		}
		if len(entries) < p.count {
			return nil
		}
	}
}

func (p *pager) readStreamInfo() (hasGroups bool, _ error) {
	p.conn.send("XINFO", "STREAM", p.record.name)
	info, err := p.conn.receive(pageLimit)
	if rejection, _ := errors.AsType[redis.ServerError](err); rejection.Contains("no such key") {
		return false, outcome{result: resultExpired}
	}
	if err != nil {
		return false, err
	}
	if end := slices.Index(info, "first-entry"); end >= 0 {
		info = info[:end]
	}
	if p.record.lastID = fieldOf(info, "last-generated-id"); p.record.lastID == unknown {
		return false, failed("the source does not report the stream's last ID")
	}
	if added := fieldOf(info, "entries-added"); added != unknown { // since Redis 7.0
		p.record.setCounters(added, fieldOf(info, "max-deleted-entry-id"))
	}
	return fieldOf(info, "groups") != "0", nil
}

// requestEntries sends XRANGE, in whose reply an entry has the form [ID, [FIELD, VALUE...]].
func (c *conn) requestEntries(r *record, start string, count int) (entries []member, err error) {
	rows, err := c.requestRows("XRANGE", r.name, start, r.lastID, "COUNT", strconv.Itoa(count))
	for entry := range slices.Chunk(rows, 2) {
		if len(entry[0]) != 1 {
			return nil, redis.ErrProtocol
		}
		entries = append(entries, slices.Concat(entry...))
	}
	return entries, err
}
