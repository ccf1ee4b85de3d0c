package keyfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// Format is the name of a format.
type Format string

// The formats.
const (
	Lines  Format = "json"
	Etcd   Format = "etcd"
	Consul Format = "consul"
	Tree   Format = "tree"
	Env    Format = "env"
	Table  Format = "csv"
	// Etcdctl is for export only. It exists because etcdctl cannot import its own JSON output.
	Etcdctl Format = "etcdctl"
	// Folder is the format of a reader from [ReadFolder].
	Folder Format = "folder"
)

// Formats are the names of all formats that a [Reader] reads. A [Writer] writes these and
// [Etcdctl].
var Formats = []string{string(Lines), string(Etcd), string(Consul), string(Tree), string(Env), string(Table)}

// Entry is a key with its value.
type Entry struct {
	// Key is the raw name, which may contain any bytes and is not URL-encoded. StoredKey returns
	// the encoded key.
	Key   string
	Value []byte
	// Spooled, if not nil, replaces Value for a collection that a [Spool] holds. A Writer ignores it.
	Spooled *io.SectionReader
	// Type is the media type of the value, or empty if the file does not specify one.
	Type string
	// ExpiresAt is the expiry time, and TTL is the time to live from the moment of the import. At most
	// one of them is set. A Writer ignores TTL.
	ExpiresAt time.Time
	TTL       time.Duration
	// KeepSlash means that a leading slash in Key is part of the name.
	KeepSlash bool
	// InDatabase means that the number with which Key starts is that of a database. Only [Lines] stores it.
	InDatabase bool
	// Tag is a custom YAML tag, such as !vault, on the value or on a node that contains it. Such a
	// value only has its intended meaning after an application has processed it.
	Tag string
	// Leased is set if the value has a lease in etcd. The file does not include its expiry time.
	Leased bool
	// Folder is set for an empty folder in Consul, which is an empty value under a key that ends
	// with a slash.
	Folder bool
	// Flagged is set if the pair has non-zero flags in Consul, whose meaning is
	// application-specific.
	Flagged bool
	// Problem is set for a file in a directory that has no value to import.
	Problem error
}

// ErrBadKey is wrapped by the errors of StoredKey.
var ErrBadKey = errors.New("invalid key")

// Name returns the name under which an entry is stored. Unless KeepSlash is set, it omits one
// leading slash, so that the value of /app/name is at http://HOST:PORT/app/name.
func (e Entry) Name() string {
	if e.KeepSlash {
		return e.Key
	}
	return strings.TrimPrefix(e.Key, "/")
}

// needsSlashMark reports whether a file must mark the entry to preserve its name.
func (e Entry) needsSlashMark() bool { return e.KeepSlash && strings.HasPrefix(e.Key, "/") }

// StoredKey returns the Name of an entry, encoded by [client.EncodeName].
func (e Entry) StoredKey() (string, error) {
	key, err := client.EncodeName(e.Name())
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrBadKey, err)
	}
	return key, nil
}

// Size returns the length of the value, even if it is spooled.
func (e Entry) Size() int64 {
	if e.Spooled != nil {
		return e.Spooled.Size()
	}
	return int64(len(e.Value))
}

// ReadValue returns the value, even if it is spooled.
func (e Entry) ReadValue() ([]byte, error) {
	if e.Spooled != nil {
		return io.ReadAll(e.open())
	}
	return e.Value, nil
}

func (e Entry) open() io.Reader {
	if e.Spooled != nil {
		return io.NewSectionReader(e.Spooled, 0, e.Spooled.Size())
	}
	return bytes.NewReader(e.Value)
}
