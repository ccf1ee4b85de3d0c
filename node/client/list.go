package client

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// MaxPage is the largest number of keys on a page.
const MaxPage = 1000

// Span selects the keys to list: those that begin with Prefix and come after After, in the order of
// their bytes. Both may be empty.
type Span struct {
	Prefix, After string
	// Delimiter, such as a slash, groups keys into folders. Keys that contain it after Prefix are
	// listed as [Page].Folders instead. Empty means no folders.
	Delimiter string
	// Limit is the largest number of keys on a page, from 1 to MaxPage. 0 means the default of the
	// node, 100.
	Limit int
	// Seen is the ETag of a write that the list must not fall behind, or up to MaxSeen ETags
	// separated by commas. Writes in which all members took part need not be named.
	Seen string
	// Values makes the list include the Value of each Key. A page may then have fewer keys, since
	// its values have at most 1 MiB together.
	Values bool
}

// Page is a part of a list of keys.
type Page struct {
	// Keys are in ascending order. A page may have fewer than Span.Limit or none, for instance
	// where many keys were deleted.
	Keys []Key `json:"keys"`
	// Folders are the prefixes of keys up to and including Span.Delimiter, in ascending order.
	Folders []string `json:"folders"`
	// Next is the After of the next page. It is empty on the last page.
	Next string `json:"next"`
	// Receipt tells which members took part. It has no version.
	Receipt Receipt `json:"-"`
	// Body is the body of the response.
	Body []byte `json:"-"`
}

// Key is a key in a list.
type Key struct {
	Key string `json:"key"`
	// ETag identifies the version of the value, as in Receipt.
	ETag string `json:"etag"`
	// Size is the size of the value in bytes.
	Size int64 `json:"size"`
	// Written is when the value was written, to the millisecond.
	Written time.Time `json:"written,omitzero"`
	// Ends is when the value expires. It is zero if the value does not expire.
	Ends time.Time `json:"ends,omitzero"`
	// Value is set if Span.Values is. It is missing if the value has more than 1 MiB or cannot be
	// read at the moment; Get may return it then.
	Value *Value `json:"-"`
}

// Keys returns one page of keys. The error is [ErrQuorum] if fewer members took part than level
// requires.
func (c *Client) Keys(ctx context.Context, span Span, level Level) (Page, error) {
	query := make(url.Values)
	setNonEmpty(query, "prefix", span.Prefix)
	setNonEmpty(query, "after", span.After)
	setNonEmpty(query, "delimiter", span.Delimiter)
	setNonEmpty(query, "r", string(level))
	setNonEmpty(query, "seen", strings.Trim(c.session.seenBy("")+","+span.Seen, ","))
	if span.Limit != 0 {
		query.Set("limit", strconv.Itoa(span.Limit))
	}
	if span.Values {
		query.Set("values", "1")
	}
	var page Page
	q := request{verb: "list keys", method: http.MethodGet, path: "/-/keys", query: query, want: http.StatusOK, result: &page, isBulk: true}
	r, err := c.do(ctx, q)
	page.Receipt, page.Body = parseReceipt(r.header), r.body
	c.session.recordResult("", true, "", err)
	if err == nil && span.Values {
		err = q.wrap(page.decodeValues())
	}
	if err == nil && !page.isAfter(span) {
		err = q.wrap(fmt.Errorf("%w: the page after %s continues after %s", ErrNotSnakes, quoteKey(span.After), quoteKey(page.Next)))
	}
	return page, err
}

// decodeValues sets the values of p.Keys, which have another form in the body.
func (p *Page) decodeValues() error {
	var list struct {
		Keys []Content `json:"keys"`
	}
	if err := decodeJSON(p.Body, &list); err != nil {
		return err
	}
	for i, content := range list.Keys {
		p.Keys[i].Value = content.Value()
	}
	return nil
}

// isAfter reports whether the page, which was requested with span, brings the list forward. Where
// many keys of a folder were deleted, pages end inside the folder before they list the folder
// itself.
func (p *Page) isAfter(span Span) bool {
	return p.Next == "" || p.Next > span.After || span.Delimiter != "" && strings.HasPrefix(span.After, p.Next) && span.After != p.Next
}

// Pages yields the page that span selects and all that follow it. An error is yielded last. Each
// page is requested when the loop reaches it. Keys that are written or deleted meanwhile may be
// missing or included.
func (c *Client) Pages(ctx context.Context, span Span, level Level) iter.Seq2[Page, error] {
	return func(yield func(Page, error) bool) {
		for {
			page, err := c.Keys(ctx, span, level)
			if !yield(page, err) || err != nil || page.Next == "" {
				return
			}
			span.After = page.Next
		}
	}
}
