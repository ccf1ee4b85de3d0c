package collection

import (
	"errors"
	"fmt"
	"strconv"
)

// In JSON, the consumer groups of a stream are a flat array of rows, so that it can be written and read in parts:
//
//	["group", group, last delivered ID, entries read]
//	["consumer", group, consumer, seen time, active time]
//	["pending", group, consumer, ID, delivery time, deliveries]
//
// A row follows those of the group and the consumer that it names.

// appendGroupRows appends the rows for the members of the tree of groups from a position on, until out exceeds
// limit. It returns the position for the next part.
func (p *Paged) appendGroupRows(out []byte, from, limit int) (_ []byte, next int) {
	names := make(map[uint64][]byte)
	for g := range p.Groups() {
		names[g.number] = g.Name
	}
	p.groups.walk(from, p.groups.root.count, false, func(at int, m Member) bool {
		next = at + 1
		if at > 0 {
			out = append(out, ',')
		}
		switch group, tag, _ := splitName(m.Name); tag {
		case 0:
			g := p.decodeGroup(m)
			out = appendRow(out, "group", [][]byte{g.Name, g.LastID.Append(nil)}, g.Read)
		case consumerTag:
			c := decodeConsumer(m)
			out = appendRow(out, "consumer", [][]byte{names[group], c.Name}, c.Seen, c.Active)
		case pendingTag:
			e := decodePending(m)
			out = appendRow(out, "pending", [][]byte{names[group], e.Consumer, e.ID.Append(nil)}, e.Time, e.Deliveries)
		default: // it has no row, but counts as work
			out = out[:len(out)-1]
			limit -= len(m.Name)
		}
		return len(out) <= limit
	})
	return out, next
}

func appendRow(out []byte, kind string, texts [][]byte, numbers ...int64) []byte {
	out = appendString(append(out, '['), []byte(kind))
	for _, text := range texts {
		out = appendString(append(out, ','), text)
	}
	for _, n := range numbers {
		out = strconv.AppendInt(append(out, ','), n, 10)
	}
	return append(out, ']')
}

// rowFormats has a letter for each item after the kind: s is a string, i an ID, n a number, and u a number or -1.
var rowFormats = map[string]string{"group": "siu", "consumer": "ssnu", "pending": "ssinn"}

var errInvalidRow = errors.New(`it must be ["group",NAME,ID,READ], ["consumer",GROUP,NAME,SEEN,ACTIVE] or ` +
	`["pending",GROUP,CONSUMER,ID,TIME,DELIVERIES]`)

// GroupRows validates the rows of the consumer groups of one stream. The zero value is ready to use.
type GroupRows struct {
	count int
	known map[[3]string]bool // the kind, group and consumer of earlier rows
}

// Decode returns the items of the next row.
func (r *GroupRows) Decode(text []byte) ([]string, error) {
	r.count++
	row, err := decodeRow(text)
	if err == nil {
		err = r.register(row)
	}
	if err != nil {
		return nil, fmt.Errorf("row %d of the consumer groups is invalid: %w", r.count, err)
	}
	return row, nil
}

func decodeRow(text []byte) (row []string, err error) {
	items, err := Decode(List, text)
	if err != nil || len(items) < 2 || len(items) != 1+len(rowFormats[string(items[0].Name)]) {
		return nil, errInvalidRow
	}
	row = []string{string(items[0].Name)}
	for i, format := range rowFormats[row[0]] {
		item := items[i+1].Name
		_, isID := ParseID(item, 0)
		n, err := strconv.ParseInt(string(item), 10, 64)
		isNumber := err == nil && (n >= 0 || n == Unknown && format == 'u')
		if format == 'i' && !isID || (format == 'n' || format == 'u') && !isNumber {
			return nil, errInvalidRow
		}
		row = append(row, string(item))
	}
	return row, nil
}

func (r *GroupRows) register(row []string) error {
	if r.known == nil {
		r.known = make(map[[3]string]bool)
	}
	group := [3]string{"group", row[1]}
	consumer := [3]string{"consumer", row[1], row[2]}
	switch kind := row[0]; {
	case kind == "group" && !r.known[group]:
		r.known[group] = true
	case kind == "consumer" && r.known[group] && !r.known[consumer]:
		r.known[consumer] = true
	case kind != "pending" || !r.known[consumer]:
		return errors.New("a group or consumer must have exactly one row, before the rows that refer to it")
	}
	return nil
}

// applyRow stores a row that GroupRows has validated.
func (p *Paged) applyRow(row []string) {
	number := func(i int) int64 {
		n, _ := strconv.ParseInt(row[i], 10, 64)
		return n
	}
	id := func(i int) ID {
		id, _ := ParseID([]byte(row[i]), 0)
		return id
	}
	switch g := p.Group([]byte(row[1])); row[0] {
	case "group":
		p.CreateGroup([]byte(row[1]), id(2), number(3))
	case "consumer":
		c := g.CreateConsumer([]byte(row[2]), number(3))
		c.Active = number(4)
		g.SaveConsumer(c)
	case "pending":
		g.Assign(id(3), g.Consumer([]byte(row[2])), number(4), number(5))
	}
}
