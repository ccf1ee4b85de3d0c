package keyfile

import (
	"errors"
	"fmt"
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
	// Etcdctl is only written: etcdctl does not read what it writes in JSON.
	Etcdctl Format = "etcdctl"
)

// Formats are the names of all formats that a [Reader] reads. A [Writer] writes these and [Etcdctl].
var Formats = []string{string(Lines), string(Etcd), string(Consul), string(Tree), string(Env), string(Table)}

// Entry is a key with its value.
type Entry struct {
	// Key is any text or bytes, without the escapes of URLs. StoredKey returns the key under which
	// it is stored.
	Key   string
	Value []byte
	// Type is the media type of the value, empty if the file does not say.
	Type string
	// Ends is when the value expires; zero if it does not. Only Lines have it.
	Ends time.Time
	// Leased: the value has a lease in etcd. The file does not say when that expires.
	Leased bool
	// Folder: it is an empty folder in Consul, which makes them of an empty value under a key that ends
	// with a slash.
	Folder bool
	// Flagged: the pair has flags in Consul, which mean something to the program that set them.
	Flagged bool
}

// ErrBadKey is wrapped by the errors of StoredKey.
var ErrBadKey = errors.New("invalid key")

// StoredKey returns the key under which an entry is stored, spelled as by [client.SpellName]. It
// leaves out a single slash at the beginning: the value of /app/name is at
// http://HOST:PORT/app/name.
func (e Entry) StoredKey() (string, error) {
	key, err := client.SpellName(strings.TrimPrefix(e.Key, "/"))
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrBadKey, err)
	}
	return key, nil
}
