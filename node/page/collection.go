package page

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/internal/collection"
)

const (
	tableRows = 100     // elements of a collection on one page
	cellBytes = 1 << 10 // bytes shown of each element
)

// table is a Redis hash, set, sorted set or list.
type table struct {
	of      collection.Type
	members []collection.Member
}

// Summary returns the number of elements, such as "3 fields".
func (t *table) Summary() string {
	switch t.of {
	case collection.Hash:
		return formatQuantity(int64(len(t.members)), "field")
	case collection.List:
		return formatQuantity(int64(len(t.members)), "element")
	}
	return formatQuantity(int64(len(t.members)), "member")
}

// tablePage is the part of a table that is shown.
type tablePage struct {
	Columns              []string
	Rows                 [][]cell
	Range                string // such as "1 to 100 of 250"
	HasPrevious, HasNext bool
	Previous, Next       int // the offsets of the neighbouring pages
}

// Page returns up to tableRows rows from offset on, or the first ones if offset is out of range.
func (t *table) Page(offset int) tablePage {
	if offset < 0 || offset >= len(t.members) {
		offset = 0
	}
	end := min(offset+tableRows, len(t.members))
	page := tablePage{
		Columns: map[collection.Type][]string{
			collection.Hash:      {"Field", "Value"},
			collection.Set:       {"Member"},
			collection.SortedSet: {"Member", "Score"},
			collection.List:      {"Index", "Element"},
		}[t.of],
		Range: fmt.Sprintf("%s to %s of %s",
			formatCount(offset+1), formatCount(end), formatCount(len(t.members))),
		HasPrevious: offset > 0, Previous: max(0, offset-tableRows), HasNext: end < len(t.members), Next: end,
	}
	for i, m := range t.members[offset:end] {
		row := []cell{newCell(m.Name)}
		switch t.of {
		case collection.Hash:
			row = append(row, newCell(m.Value))
		case collection.SortedSet:
			row = append(row, cell{Text: string(collection.AppendScore(nil, m.Score))})
		case collection.List:
			row = []cell{{Text: strconv.Itoa(offset + i)}, row[0]}
		}
		page.Rows = append(page.Rows, row)
	}
	return page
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
