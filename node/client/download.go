package client

import (
	"context"
	"io"
	"net/http"
)

// Download is like [Client.Get], but copies the value to w, so its size is not limited. It is meant
// for large collections in databases. The returned Value has no Data.
//
// After an error, w may have received a part of the value. The error wraps [io.ErrUnexpectedEOF] if
// the node has aborted the transfer, which it does if the collection changes meanwhile.
func (c *Client) Download(ctx context.Context, key string, level Level, w io.Writer) (Value, Receipt, error) {
	q := request{verb: "get", key: key, method: http.MethodGet, want: http.StatusOK, isCostly: true, isStreamed: true}
	r, err := c.doKey(ctx, key, "r", level, q)
	if r.stream != nil {
		defer r.stream.Close()
	}
	receipt := parseReceipt(r.header)
	if err != nil {
		return Value{}, receipt, err
	}
	_, err = io.Copy(w, r.stream)
	return Value{ContentType: r.header.Get("Content-Type"), Ends: receipt.Ends}, receipt, q.wrap(err)
}
