package redisimport

import (
	"slices"
	"strconv"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
)

// This file copies consumer groups. They follow the entries of a stream as members of these forms, which are
// also those of the JSON of a stream:
//
//	"group", group, last delivered ID, entries read or -1
//	"consumer", group, consumer, seen time, active time
//	"pending", group, consumer, ID, delivery time, deliveries

// isGroupRow reports whether a member of a stream belongs to a consumer group. An entry starts with its ID.
func isGroupRow(m member) bool { return m[0] == "group" || m[0] == "consumer" || m[0] == "pending" }

// groupCommands returns the commands that add a row to the stream at name. They can be repeated. No command
// sets the times of a consumer.
func groupCommands(name string, m member) [][]string {
	switch m[0] {
	case "group":
		create := []string{"XGROUP", "CREATE", name, m[1], m[2], "ENTRIESREAD", m[3]}
		return [][]string{{"XGROUP", "DESTROY", name, m[1]}, create}
	case "consumer":
		return [][]string{{"XGROUP", "CREATECONSUMER", name, m[1], m[2]}}
	}
	return [][]string{{"XCLAIM", name, m[1], m[2], "0", m[3], "TIME", m[4], "RETRYCOUNT", m[5], "FORCE", "JUSTID"}}
}

// readGroups reads the consumer groups of a stream. It reads the position of a group before its pending
// entries, so that a concurrent delivery is repeated instead of lost.
func (p *pager) readGroups(add func(member) error) error {
	groups, err := p.conn.requestRows("XINFO", "GROUPS", p.record.name)
	for i := 0; err == nil && i < len(groups); i++ {
		name := fieldOf(groups[i], "name")
		err = add(member{"group", name, fieldOf(groups[i], "last-delivered-id"), fieldOf(groups[i], "entries-read")})
		if err == nil {
			err = p.readConsumers(name, add)
		}
		if err == nil {
			err = p.readPending(name, add)
		}
	}
	return err
}

func (p *pager) readConsumers(group string, add func(member) error) error {
	consumers, err := p.conn.requestRows("XINFO", "CONSUMERS", p.record.name, group)
	for i := 0; err == nil && i < len(consumers); i++ {
		err = add(member{"consumer", group, fieldOf(consumers[i], "name"), "0", unknown})
	}
	return err
}

func (p *pager) readPending(group string, add func(member) error) error {
	for start := "-"; ; { // an exclusive start would need Redis 6.2
		page, err := p.conn.requestRows("XPENDING", p.record.name, group, start, "+", strconv.Itoa(pageMembers))
		if err != nil {
			return err
		}
		now := time.Now().UnixMilli()
		for _, entry := range page { // the ID, the consumer, the idle time and the deliveries
			if len(entry) < 4 {
				return redis.ErrProtocol
			}
			idle, err := strconv.ParseInt(entry[2], 10, 64)
			if err == nil && entry[0] != start {
				err = add(member{"pending", group, entry[1], entry[0], strconv.FormatInt(now-idle, 10), entry[3]})
			}
			if err != nil {
				return err
			}
			start = entry[0]
		}
		if len(page) < pageMembers {
			return nil
		}
	}
}

// unknown stands for a null, or for a field that the source does not report.
const unknown = "-1"

// fieldOf returns a value from a list of names and values.
func fieldOf(fields []string, name string) string {
	for pair := range slices.Chunk(fields, 2) {
		if len(pair) == 2 && pair[0] == name {
			return pair[1]
		}
	}
	return unknown
}

// requestRows sends a command whose reply is an array of arrays.
func (c *conn) requestRows(command ...string) (rows [][]string, err error) {
	c.send(command...)
	if err := c.out.Flush(); err != nil {
		return nil, err
	}
	err = c.in.Walk(pageLimit, func(e redis.Element) error {
		switch last := len(rows) - 1; {
		case e.Kind == redis.Array:
			rows = append(rows, nil)
		case last < 1:
			return redis.ErrProtocol
		case e.Kind == redis.Null:
			rows[last] = append(rows[last], unknown)
		default:
			rows[last] = append(rows[last], string(e.Text))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return rows[1:], nil // the first one is the outer array
}
