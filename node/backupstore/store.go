package backupstore

import (
	"context"
	"io"
	"strings"
)

// Store is a flat collection of files: a directory, or the objects directly below a prefix in a
// bucket. It is safe for concurrent use.
type Store interface {
	// List returns the names of the files that start with prefix, in any order.
	List(ctx context.Context, prefix string) ([]string, error)
	// Open returns the content of a file and its size.
	Open(ctx context.Context, name string) (io.ReadCloser, int64, error)
	// Location returns the path or URL of a file, in the form that the CLI accepts.
	Location(name string) string
	// Close releases idle connections.
	Close()

	create(ctx context.Context, name string) (fileWriter, error)
	rename(ctx context.Context, from, to string) error
	// remove succeeds if the file does not exist.
	remove(ctx context.Context, name string) error
	// abortUploads discards unfinished files that List does not return, if their names match.
	abortUploads(ctx context.Context, prefix string, matches func(name string) bool) error
}

// fileWriter writes a new file.
type fileWriter interface {
	io.Writer
	// finish makes the file durable and readable.
	finish() error
	// abort releases the resources of the file. It may be called after finish.
	abort(ctx context.Context)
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

// Open returns the store at destination, which is a directory or s3://BUCKET/PREFIX. It reads the
// S3 credentials, but does not contact the storage service.
func Open(destination string) (Store, error) {
	if !IsURL(destination) {
		return directory(destination), nil
	}
	location, err := parseS3URL(destination)
	if err != nil {
		return nil, err
	}
	if location.key != "" && !strings.HasSuffix(location.key, "/") {
		location.key += "/"
	}
	return openBucket(location)
}

// OpenURL returns the store that contains the object at an S3 URL, and the name of the object. The
// name is empty if the URL has no path or ends in a slash.
func OpenURL(url string) (store Store, name string, err error) {
	location, err := parseS3URL(url)
	if err != nil {
		return nil, "", err
	}
	start := strings.LastIndex(location.key, "/") + 1
	name = location.key[start:]
	location.key = location.key[:start]
	store, err = openBucket(location)
	return store, name, err
}
