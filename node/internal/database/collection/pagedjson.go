package collection

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"strings"
)

// AppendJSON appends a part of the JSON of the collection, starting at the position from, until out exceeds
// limit. It returns the position for the next part, which is 0 after the last one. The consumer groups of a
// stream have the positions after its entries.
func (p *Paged) AppendJSON(out []byte, from, limit int) (_ []byte, next int) {
	opening, closing := p.kind.brackets()
	if from == 0 && p.kind == Stream {
		out = fmt.Appendf(out, `{"last_id":"%s","max_deleted_id":"%s","entries_added":%d,"entries":`,
			p.Stream.LastID.Append(nil), p.Stream.MaxDeleted.Append(nil), p.Stream.Added)
	}
	if from == 0 {
		out = append(out, opening)
	}
	for at, m := range p.Walk(from, p.Len(), false) {
		if at > 0 {
			out = append(out, ',')
		}
		if out = appendJSONMember(out, p.kind, &m); len(out) > limit && at+1 < p.Len() {
			return out, at + 1
		}
	}
	if from = max(0, from-p.Len()); from < p.groupRecords() {
		if from == 0 {
			out = append(out, `],"groups":[`...)
		}
		if out, next = p.appendGroupRows(out, from, limit); next < p.groupRecords() {
			return out, p.Len() + next
		}
	}
	out = append(out, closing)
	if p.kind == Stream {
		out = append(out, '}')
	}
	return out, 0
}

// appendJSONEntry appends an entry of a stream as an array of its ID, fields and values.
func appendJSONEntry(out []byte, m *Member) []byte {
	out = append(m.ID().Append(append(out, `["`...)), '"')
	for _, field := range m.Fields() {
		out = appendString(append(out, ','), field)
	}
	return append(out, ']')
}

// IsStreamJSON reports whether a content type is that of the JSON of a stream.
func IsStreamJSON(contentType string) bool {
	if !strings.Contains(contentType, "=") { // parsing allocates, and most content types have no parameter
		return false
	}
	media, parameters, err := mime.ParseMediaType(contentType)
	t, _ := ParseType(parameters["redis"])
	return err == nil && media == mediaType && t == Stream
}

// DecodeStream builds a stream from the JSON that AppendJSON writes. All of its fields are optional.
func DecodeStream(data []byte, pages Pages) (*Paged, error) {
	var stream struct {
		LastID     ID                `json:"last_id"`
		MaxDeleted ID                `json:"max_deleted_id"`
		Added      uint64            `json:"entries_added"`
		Entries    []json.RawMessage `json:"entries"`
		Groups     []json.RawMessage `json:"groups"`
	}
	data = bytes.TrimPrefix(data, []byte("\ufeff"))
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&stream); err != nil {
		return nil, fmt.Errorf("invalid JSON for a Redis stream: %w", err)
	}
	if len(bytes.TrimSpace(data[decoder.InputOffset():])) > 0 {
		return nil, errors.New("invalid JSON for a Redis stream: unexpected text after the end")
	}
	p := NewPaged(Stream, pages)
	var last ID
	for i, text := range stream.Entries {
		entry, ok := decodeEntry(text)
		if !ok || entry.ID().Compare(last) <= 0 {
			return nil, fmt.Errorf("entry %d of the Redis stream must be an array of an ID above %s "+
				"and pairs of a field and a value", i+1, last.Append(nil))
		}
		last = entry.ID()
		p.Put(entry)
	}
	if stream.LastID.Compare(last) > 0 {
		last = stream.LastID
	}
	p.Stream = StreamState{LastID: last, MaxDeleted: stream.MaxDeleted, Added: max(stream.Added, uint64(p.Len()))}
	var rows GroupRows
	for _, text := range stream.Groups {
		row, err := rows.Decode(text)
		if err != nil {
			return nil, err
		}
		p.applyRow(row)
	}
	return p, nil
}

func decodeEntry(text []byte) (Member, bool) {
	items, err := Decode(List, text)
	if err != nil || len(items) < 3 || len(items)%2 == 0 {
		return Member{}, false
	}
	fields := make([][]byte, len(items)-1)
	for i := range fields {
		fields[i] = items[i+1].Name
	}
	id, ok := ParseID(items[0].Name, 0)
	return NewEntry(id, fields), ok
}
