package keyfile

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/protocol7/snakes/node/internal/database/collection"
)

// partBytes is about how much of the JSON of a collection is decoded at a time.
const partBytes = 64 << 10

// StreamState is the part of a stream that outlives its entries.
type StreamState = collection.StreamState

// CollectionType returns the name that the TYPE command uses for the value, or "" for a string.
func (e Entry) CollectionType() string {
	switch t := collection.TypeOf(e.Type); {
	case t != collection.String:
		return t.String()
	case collection.IsStreamJSON(e.Type):
		return collection.Stream.String()
	}
	return ""
}

// ReadMembers calls add for each member of a collection, without holding the collection in memory. A
// member is an element, a field and its value, an element and its score, or a stream entry's ID followed
// by its fields and values. The entries of a stream are followed by the rows of its consumer groups, which
// start with "group", "consumer" or "pending". ReadMembers stops at invalid JSON or at the first error of add.
func (e Entry) ReadMembers(add func(member []string) error) (StreamState, error) {
	if collection.IsStreamJSON(e.Type) {
		s := &streamReader{in: json.NewDecoder(e.open()), add: add}
		err := s.read()
		return s.state, err
	}
	t := collection.TypeOf(e.Type)
	count := 0
	return StreamState{}, splitCollection(bufio.NewReader(e.open()), t, func(part []byte) error {
		members, err := collection.Decode(t, part)
		if err == nil && len(members) == 0 && count > 0 {
			err = errors.New("JSON does not allow a trailing comma")
		}
		if err != nil {
			return fmt.Errorf("in the part that starts with member %d: %w", count+1, err)
		}
		count += len(members)
		for _, m := range members {
			if err := add(itemsOf(t, m)); err != nil {
				return err
			}
		}
		return nil
	})
}

func itemsOf(t collection.Type, m collection.Member) []string {
	switch t {
	case collection.Hash:
		return []string{string(m.Name), string(m.Value)}
	case collection.SortedSet:
		return []string{string(m.Name), string(collection.AppendScore(nil, m.Score))}
	}
	return []string{string(m.Name)}
}

// splitCollection splits the JSON of a collection into that of smaller ones. Members cannot be nested, so
// every comma outside a string separates two of them.
func splitCollection(in *bufio.Reader, t collection.Type, visit func(part []byte) error) error {
	brackets := collection.Encode(t, nil)
	var part []byte
	var inString, isEscaped bool
	for {
		c, err := in.ReadByte()
		switch {
		case errors.Is(err, io.EOF):
			return visit(part)
		case err != nil:
			return err
		case isEscaped:
			isEscaped = false
		case c == '\\':
			isEscaped = true
		case c == '"':
			inString = !inString
		case c == ',' && !inString && len(part) >= partBytes:
			if err := visit(append(part, brackets[1])); err != nil {
				return err
			}
			part = part[:0]
			c = brackets[0]
		}
		part = append(part, c)
	}
}

// streamReader reads the format of collection.DecodeStream one entry at a time.
type streamReader struct {
	in     *json.Decoder
	add    func(member []string) error
	state  StreamState
	last   collection.ID // of the entries so far
	length uint64
	rows   *collection.GroupRows // nil until the groups start
}

func (s *streamReader) read() error {
	if err := s.readEnclosed('{', '}', s.readField); err != nil {
		return err
	}
	if _, err := s.in.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected text after the end of the stream")
	}
	if s.last.Compare(s.state.LastID) > 0 {
		s.state.LastID = s.last
	}
	s.state.Added = max(s.state.Added, s.length)
	if s.state.MaxDeleted.Compare(s.state.LastID) > 0 {
		return errors.New("max_deleted_id must not exceed last_id")
	}
	return nil
}

// readEnclosed calls readItem for each item of an object or array.
func (s *streamReader) readEnclosed(opening, closing json.Delim, readItem func() error) error {
	err := s.expect(opening)
	for err == nil && s.in.More() {
		err = readItem()
	}
	if err != nil {
		return err
	}
	return s.expect(closing)
}

func (s *streamReader) expect(want json.Delim) error {
	if got, err := s.in.Token(); err != nil || got != want {
		return fmt.Errorf("expected %q at byte %d", want, s.in.InputOffset())
	}
	return nil
}

func (s *streamReader) readField() error {
	name, err := s.in.Token()
	switch name {
	case "last_id":
		return s.in.Decode(&s.state.LastID)
	case "max_deleted_id":
		return s.in.Decode(&s.state.MaxDeleted)
	case "entries_added":
		return s.in.Decode(&s.state.Added)
	case "entries":
		if s.rows != nil {
			return errors.New("the entries must come before the groups")
		}
		return s.readEnclosed('[', ']', s.readEntry)
	case "groups":
		s.rows = cmp.Or(s.rows, new(collection.GroupRows))
		return s.readEnclosed('[', ']', s.readGroupRow)
	}
	return cmp.Or(err, fmt.Errorf("unknown field %.80q", name))
}

func (s *streamReader) readGroupRow() error {
	var text json.RawMessage
	if err := s.in.Decode(&text); err != nil {
		return err
	}
	row, err := s.rows.Decode(text)
	if err != nil {
		return err
	}
	return s.add(row)
}

func (s *streamReader) readEntry() error {
	var text json.RawMessage
	if err := s.in.Decode(&text); err != nil {
		return err
	}
	s.length++
	var id collection.ID
	items, err := collection.Decode(collection.List, text)
	isValid := err == nil && len(items) >= 3 && len(items)%2 == 1 && id.UnmarshalText(items[0].Name) == nil
	if !isValid || id.Compare(s.last) <= 0 {
		return fmt.Errorf("entry %d must be an array of an ID above %s and pairs of a field and a value",
			s.length, s.last.Append(nil))
	}
	s.last = id
	member := []string{string(id.Append(nil))}
	for _, item := range items[1:] {
		member = append(member, string(item.Name))
	}
	return s.add(member)
}
