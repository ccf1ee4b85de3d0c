package backupstore

import (
	"context"
	"io"
	"strings"
	"time"
)

// Store is a flat collection of files: a directory, or the objects directly below a prefix in a
// bucket. It is safe for concurrent use.
type Store interface {
	// List returns the sizes of the files that start with prefix, by name.
	List(ctx context.Context, prefix string) (map[string]int64, error)
	// Open returns the content of a file and its size. The error for a missing file matches
	// fs.ErrNotExist.
	Open(ctx context.Context, name string) (io.ReadCloser, int64, error)
	// Location returns the path or URL of a file, in the form that the CLI accepts.
	Location(name string) string
	// Close releases idle connections.
	Close()

	// size returns the size of a file, with the errors of Open.
	size(ctx context.Context, name string) (int64, error)
	// create starts a file that stays invisible until it is committed. ctx applies to all writes.
	create(ctx context.Context, name string) (fileWriter, error)
	// remove succeeds if the file does not exist.
	remove(ctx context.Context, name string) error
	// abortUploads discards unfinished files that List does not return, if their names match.
	abortUploads(ctx context.Context, prefix string, matches func(name string) bool) error
}

// fileWriter writes a new file.
type fileWriter interface {
	io.Writer
	// commit makes the file durable and visible. It replaces any file with the same name. After an
	// unconfirmedError, it may have done so.
	commit() error
	// abort discards the file unless it has been committed. It ignores errors, because the remains
	// are never mistaken for a backup, and Prune removes those of scheduled backups.
	abort()
}

// unconfirmedError is the error of a commit whose outcome is unknown.
type unconfirmedError struct{ error }

// Options configures the connections to S3.
type Options struct {
	// IdleTimeout is how long an attempt of a request may transfer nothing. Zero means 90 seconds.
	IdleTimeout time.Duration
	// CAFile is a file with additional CA certificates to trust, or empty.
	CAFile string
}

// IsURL reports whether location is a URL rather than a path.
func IsURL(location string) bool { return strings.Contains(location, "://") }

// Validate checks the syntax of a destination. It uses neither the disk nor the network.
func Validate(destination string) error {
	if !IsURL(destination) {
		return nil
	}
	_, err := parseS3URL(destination)
	return err
}

// Open returns the store at destination, which is a directory or s3://BUCKET/PREFIX. It obtains the
// S3 credentials, and contacts the storage service only if no region is configured.
func Open(ctx context.Context, destination string, options Options) (Store, error) {
	if !IsURL(destination) {
		return directory(destination), nil
	}
	b, err := openBucket(ctx, destination, options)
	if err != nil {
		return nil, err
	}
	return b.below(b.key), nil
}

// Prepare returns the reason why destination cannot take backups, or nil. It creates a missing
// directory if its path is relative. A bucket is only listed, because it may forbid deleting a test file.
func Prepare(ctx context.Context, destination string) error {
	if !IsURL(destination) {
		return directory(destination).prepare()
	}
	store, err := Open(ctx, destination, Options{})
	if err != nil {
		return err
	}
	defer store.Close()
	_, err = store.List(ctx, "")
	return err
}

// OpenURL returns the store that contains the object at an S3 URL, and the name of the object. The
// name is empty if the URL is a prefix: it has no path, ends in a slash, or has backups below it and
// is not an object itself.
func OpenURL(ctx context.Context, url string, options Options) (store Store, name string, err error) {
	b, err := openBucket(ctx, url, options)
	if err != nil {
		return nil, "", err
	}
	start := strings.LastIndex(b.key, "/") + 1
	parent := b.below(b.key[:start])
	name = b.key[start:]
	if name == "" {
		return parent, "", nil
	}
	// Some services present a prefix as an empty object.
	switch size, err := parent.size(ctx, name); {
	case err == nil && size > 0:
		return parent, name, nil
	case err != nil && statusOf(err) == 0:
		b.Close()
		return nil, "", err
	}
	prefix := b.below(b.key)
	files, _ := prefix.List(ctx, "") // credentials for a single object may not allow listing
	for file := range files {
		if _, ok := ParseName(file); ok {
			return prefix, "", nil
		}
	}
	return parent, name, nil
}
