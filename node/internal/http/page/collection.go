package page

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/text"
)

const (
	tableRows  = 100     // elements of a collection on one page
	tableBytes = 4 << 20 // bytes read of a paged collection for one page
	cellBytes  = 1 << 10 // bytes shown of each element
)

// table is a Redis hash, set, sorted set, list or stream.
type table struct {
	of     collection.Type
	length int
	size   int64 // in bytes
	// rows are the members that are shown, from the position offset on.
	rows   [][]cell
	offset int
	// Groups are the first consumer groups of a stream, and GroupCount is the number of all.
	Groups     [][]cell
	GroupCount int
}

// parseTable returns the table of a collection with the rows from offset on. That of a paged collection
// has no rows.
func parseTable(data []byte, contentType string, offset int) (*table, error) {
	of := collection.TypeOf(contentType)
	if collection.IsPaged(contentType) {
		paged, err := collection.Open(of, data, nil)
		if err != nil {
			return nil, err
		}
		return &table{of: of, length: paged.Len(), size: paged.Bytes()}, nil
	}
	members, err := collection.Decode(of, data)
	t := &table{of: of, length: len(members), size: int64(len(data))}
	from, to := t.seek(offset)
	for _, m := range members[from:to] {
		t.addRow(m)
	}
	return t, err
}

// readTable reads the rows of a paged collection from offset on, up to tableBytes. It returns nil if the
// key no longer holds one.
func (p *Page) readTable(w *web.Response, r *http.Request, key string, offset int) (t *table, _ error) {
	result := p.api.ReadCollection(w, r, key, func(paged *collection.Paged) {
		t = &table{of: paged.Type(), length: paged.Len(), size: paged.Bytes()}
		from, to := t.seek(offset)
		t.addGroups(paged)
		size := 0
		for _, m := range paged.Walk(from, to, false) {
			t.addRow(m)
			if size += len(m.Name) + len(m.Value); size > tableBytes {
				break
			}
		}
	})
	if !collection.IsPaged(result.Record.ContentType) {
		return nil, result.Err
	}
	return t, result.Err
}

// seek selects up to tableRows rows from offset on, or the first ones if offset is out of range.
func (t *table) seek(offset int) (from, to int) {
	if offset >= 0 && offset < t.length {
		t.offset = offset
	}
	return t.offset, min(t.offset+tableRows, t.length)
}

func (t *table) addRow(m collection.Member) {
	row := []cell{newCell(m.Name)}
	switch t.of {
	case collection.Hash:
		row = append(row, newCell(m.Value))
	case collection.SortedSet:
		row = append(row, cell{Text: string(collection.AppendScore(nil, m.Score))})
	case collection.List:
		row = []cell{{Text: strconv.Itoa(t.offset + len(t.rows))}, row[0]}
	case collection.Stream:
		var fields []collection.Member
		for pair := range slices.Chunk(m.Fields(), 2) {
			fields = append(fields, collection.Member{Name: pair[0], Value: pair[1]})
		}
		row = []cell{newCell(m.ID().Append(nil)), newCell(collection.Encode(collection.Hash, fields))}
	}
	t.rows = append(t.rows, row)
}

// addGroups adds a row for each consumer group, up to tableRows.
func (t *table) addGroups(stream *collection.Paged) {
	t.GroupCount = stream.GroupCount()
	for g := range stream.Groups() {
		if len(t.Groups) == tableRows {
			break
		}
		lag := "unknown"
		if count, isKnown := g.Lag(); isKnown {
			lag = formatCount(int(count))
		}
		t.Groups = append(t.Groups, []cell{
			newCell(g.Name),
			{Text: formatCount(g.ConsumerCount())},
			{Text: formatCount(g.PendingCount(nil))},
			{Text: lag},
			newCell(g.LastID.Append(nil)),
		})
	}
}

// Summary returns the number of elements, such as "3 fields".
func (t *table) Summary() string {
	switch t.of {
	case collection.Hash:
		return formatQuantity(int64(t.length), "field")
	case collection.List:
		return formatQuantity(int64(t.length), "element")
	case collection.Stream:
		return text.Count(t.length, "entry", "entries")
	}
	return formatQuantity(int64(t.length), "member")
}

// tablePage is the part of a table that is shown.
type tablePage struct {
	Columns              []string
	Rows                 [][]cell
	Range                string // such as "1 to 100 of 250"
	HasPrevious, HasNext bool
	Previous, Next       int // the offsets of the neighbouring pages
}

// Page returns the rows with their headings and links.
func (t *table) Page() tablePage {
	offset := t.offset
	end := offset + len(t.rows)
	return tablePage{
		Rows: t.rows,
		Columns: map[collection.Type][]string{
			collection.Hash:      {"Field", "Value"},
			collection.Set:       {"Member"},
			collection.SortedSet: {"Member", "Score"},
			collection.List:      {"Index", "Element"},
			collection.Stream:    {"ID", "Fields"},
		}[t.of],
		Range: fmt.Sprintf("%s to %s of %s",
			formatCount(offset+1), formatCount(end), formatCount(t.length)),
		HasPrevious: offset > 0, Previous: max(0, offset-tableRows), HasNext: end < t.length, Next: end,
	}
}

// cell is the content of a table cell.
type cell struct {
	Text  string
	IsHex bool
}

// newCell shows the beginning of data as text, or in hex if data is binary.
func newCell(data []byte) cell {
	shown := data[:min(len(data), cellBytes)]
	c := cell{Text: strings.ToValidUTF8(string(shown), "")}
	if !isText(data) {
		c = cell{fmt.Sprintf("% x", shown), true}
	}
	if len(shown) < len(data) {
		c.Text += fmt.Sprintf("… (%s in total)", formatSize(len(data)))
	}
	return c
}
