package keyfile

import (
	"errors"
	"fmt"
	"mime"
	"strings"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/collection"
)

// Check returns an error if every node would reject the content type of an entry, or a value that is not the
// collection that its type names. It also reports whether the value is a stream with consumer groups.
func (e Entry) Check() (hasGroups bool, err error) {
	if e.Type == "" {
		return false, nil
	}
	mediaType, _, _ := mime.ParseMediaType(e.Type) // the reader has checked the syntax
	isUnprintable := func(c rune) bool { return c < ' ' || c > '~' }
	switch t := collection.TypeOf(e.Type); {
	case len(e.Type) > backup.MaxContentType || strings.ContainsFunc(e.Type, isUnprintable):
		return false, fmt.Errorf("its type must have at most %d printable ASCII characters", backup.MaxContentType)
	case mediaType == "multipart/form-data":
		return false, errors.New("nodes do not store the type multipart/form-data")
	case collection.IsPaged(e.Type):
		return false, errors.New("its type is that of an internal record; export the key again")
	case e.CollectionType() == "":
		return false, nil
	case t != collection.String && e.Spooled == nil:
		return false, collection.Validate(t, e.Value)
	}
	_, err = e.ReadMembers(func(member []string) error {
		hasGroups = hasGroups || member[0] == "group" && collection.IsStreamJSON(e.Type)
		return nil
	})
	if err != nil {
		return false, fmt.Errorf("invalid %s: %w", e.CollectionType(), err)
	}
	return hasGroups, nil
}
