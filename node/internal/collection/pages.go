package collection

import (
	"bytes"
	"strings"
)

// Page is a decoded part of a large collection.
type Page interface {
	// Encode returns the bytes to store.
	Encode() []byte
	// Size returns the approximate length of Encode in constant time.
	Size() int64
}

// Pages stores the pages of large collections within a transaction.
type Pages interface {
	// NewTree returns a unique name for the pages of one collection.
	NewTree() string
	// Load returns a page, which the caller may modify if it then calls Store. Load aborts the
	// transaction with a panic if the page is missing or invalid, or if a limit is exceeded.
	Load(tree string, n uint64, decode func([]byte) (Page, error)) Page
	// Store records that a page is new or has changed. It may follow Free for the same number.
	Store(tree string, n uint64, p Page)
	// Free deletes a page.
	Free(tree string, n uint64)
}

// pagedPrefix and the name of a type form the content type of a root record.
const pagedPrefix = "application/vnd.snakes.paged; redis="

// IsPaged reports whether a content type is that of the root record of a paged collection. Clients
// must not be allowed to write such records.
func IsPaged(contentType string) bool { return strings.HasPrefix(contentType, pagedPrefix) }

// TreeOf returns the name of the pages that a record refers to, or "" if it has none.
func TreeOf(contentType string, value []byte) string {
	if !IsPaged(contentType) {
		return ""
	}
	name, _, _ := bytes.Cut(value, []byte("\n"))
	return string(name)
}
