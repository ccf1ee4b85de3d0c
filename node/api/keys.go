package api

import (
	"context"
	"errors"
	"mime"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// formType is the content type that curl -d sends by default.
const formType = "application/x-www-form-urlencoded"

func (a *API) putKey(w *web.Response, r *http.Request, args arguments) error {
	condition, err := parseCondition(r.Header)
	if err != nil {
		return err
	}
	ttl, renews, err := parseTTL(args, condition)
	if err != nil {
		return err
	}
	if err := checkContentHeaders(r.Header); err != nil {
		return err
	}
	contentType, err := parseContentType(r.Header)
	if err != nil {
		return err
	}
	var value []byte
	if !renews {
		if value, err = w.Body(r, a.MaxValue, a.requestMemory); err != nil {
			return err
		}
	}
	if id, isLocked := args.lookup("ID"); isLocked { // now, because the body may have taken long
		if refused, err := a.refuseOthers(w, r, args.key, id); refused || err != nil {
			return err
		}
	}
	var receipt replication.Receipt
	if renews {
		receipt, err = a.renewValue(w, r, condition, ttl, args.key, args.level)
	} else {
		receipt, err = a.writeValue(w, r, condition, ttl, replication.Record{Key: args.key, Value: value, ContentType: contentType}, args.level)
	}
	w.SetAcks(receipt)
	if err != nil {
		return a.explainFailure(w, condition, err)
	}
	setSpelling(w, r, "Location", args.key)
	setVersionHeaders(w, receipt.Version)
	a.setExpires(w, receipt.Ends)
	w.Set("Content-Length", "0")
	w.WriteHeader(http.StatusCreated)
	return nil
}

// writeValue writes v if the condition is met.
func (a *API) writeValue(
	w *web.Response, r *http.Request, condition precondition, ttl time.Duration, v replication.Record, level replication.Level,
) (receipt replication.Receipt, err error) {
	err = a.limitWrite(w, r, int64(len(v.Value)), func(ctx context.Context) error {
		write := access.Write{Key: v.Key, Value: v.Value, ContentType: v.ContentType, TTL: ttl, Level: level}
		receipt, err = condition.write(ctx, a.Coordinator, write)
		return err
	})
	return receipt, err
}

// limitWrite calls write once writeLimiter admits a value of the given size. The write goes on if the
// client leaves.
func (a *API) limitWrite(w *web.Response, r *http.Request, size int64, write func(ctx context.Context) error) error {
	return w.WithLimit(r.Context(), a.writeLimiter, size, func() error {
		defer a.writeLimiter.Observe(size, time.Now())
		return write(context.WithoutCancel(r.Context()))
	})
}

// limitUpdate is limitWrite for a write that reads the value of key. This node nearly always has the
// same one as the others.
func (a *API) limitUpdate(w *web.Response, r *http.Request, key string, write func(ctx context.Context) error) error {
	local, _ := a.Store.Lookup(key) // without a record the size is 0
	return a.limitWrite(w, r, local.Size, write)
}

func (a *API) deleteKey(w *web.Response, r *http.Request, args arguments) error {
	condition, err := parseCondition(r.Header)
	if err != nil {
		return err
	}
	var receipt replication.Receipt
	err = w.WithLimit(r.Context(), a.writeLimiter, 0, func() error {
		write := access.Write{Key: args.key, Delete: true, Level: args.level}
		receipt, err = condition.write(context.WithoutCancel(r.Context()), a.Coordinator, write)
		return err
	})
	w.SetAcks(receipt)
	if err != nil {
		return a.explainFailure(w, condition, err)
	}
	setVersionHeaders(w, receipt.Version)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// getKey also answers HEAD. It ignores conditions on times, because times of one second cannot tell
// versions apart, and Range: the client gets the whole value.
func (a *API) getKey(w *web.Response, r *http.Request, args arguments) error {
	key := args.key
	record, receipt, err := a.readValue(w, r, key, args.level, args.seen)
	w.SetAcks(receipt)
	if errors.Is(err, replication.ErrNotFound) {
		if refused := a.checkAccepted(key); refused != nil {
			return refused
		}
		if !receipt.Version.IsZero() {
			// The ETag of the delete. A client that names it in seen never gets the deleted value.
			w.Set("Etag", formatETag(receipt.Version))
		}
	}
	if err != nil {
		return err
	}
	tag := setVersionHeaders(w, record.Version)
	a.setExpires(w, record.Ends)
	if match := r.Header["If-Match"]; match != nil && !matchesTag(match, tag, true) {
		if matchesTag(match, tag, false) {
			return errkind.Errorf(errkind.ErrPrecondition, weakTagDetail)
		}
		if strange := findForeignTag(match); strange != "" {
			return errkind.Errorf(errkind.ErrPrecondition, foreignTagDetail, strange, "read")
		}
		return errkind.Errorf(errkind.ErrPrecondition, "The value of this key has ETag %s, which does not match If-Match.", tag)
	}
	setSpelling(w, r, "Content-Location", key)
	if matchesTag(r.Header["If-None-Match"], tag, false) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	sendValue(w, r, record)
	return nil
}

const (
	// shortValue is up to which length net/http adds the Content-Length of a value by itself, see
	// http.ResponseWriter.
	shortValue = 1 << 10
	// binaryType is the content type of bytes without a known meaning.
	binaryType = "application/octet-stream"
)

// sendValue sends a value as it was written. It sets no header that a short value does not need: a
// map with more than eight takes twice the memory, and net/http copies it.
func sendValue(w *web.Response, r *http.Request, record replication.Record) {
	w.Set("Content-Type", record.ContentType)
	if len(record.Value) > shortValue || r.Method == http.MethodHead {
		w.Set("Content-Length", strconv.Itoa(len(record.Value)))
	}
	// Any client may have written this value: a browser must not run it as a page of this node.
	w.Set("X-Content-Type-Options", "nosniff")
	if record.ContentType != web.PlainText && record.ContentType != binaryType { // it runs neither
		w.Set("Content-Security-Policy", "sandbox")
	}
	w.WriteHeader(http.StatusOK)
	if r.Method != http.MethodHead {
		_, _ = w.Write(record.Value) // it fails if the client has left
	}
}

// readValue reads the record of key, after this node has seen the given writes. It reserves the
// memory for the value while readLimiter still counts the read. Otherwise all requests that wait
// for memory, as many as there are connections, would have a value in memory already.
func (a *API) readValue(
	w *web.Response, r *http.Request, key string, level replication.Level, writes []version.Version,
) (record replication.Record, receipt replication.Receipt, err error) {
	if writes != nil {
		if err := a.awaitWrites(r.Context(), key, level, writes); err != nil {
			return record, receipt, err
		}
	}
	// This node nearly always has the same value as the others. Without a record the size is 0.
	local, _ := a.Store.Lookup(key)
	err = w.WithLimit(r.Context(), a.readLimiter, local.Size, func() error {
		record, receipt, err = a.getRecord(context.WithoutCancel(r.Context()), key, level, writes)
		if err == nil && r.Method != http.MethodHead {
			err = w.ReserveMemory(r.Context(), a.responseMemory, int64(len(record.Value)))
		}
		return err
	})
	return record, receipt, err
}

// checkContentHeaders refuses bodies that are not the value itself, but a part of it or an
// encoding, which readers would get without a hint.
func checkContentHeaders(h http.Header) error {
	if _, present := h["Content-Range"]; present { // RFC 9110, section 14.4
		return errkind.Errorf(errkind.ErrBadHeader, "Content-Range is not supported, because a PUT replaces the whole value. Send the whole value without that header.")
	}
	for _, text := range h["Content-Encoding"] {
		for coding := range strings.SplitSeq(text, ",") {
			if coding = strings.TrimSpace(coding); coding != "" && !strings.EqualFold(coding, "identity") {
				return errkind.Errorf(errkind.ErrUnsupported, "Content-Encoding %q is not supported, because it is not stored with the value. "+
					"Send the value as readers should receive it, or describe its format in Content-Type.", web.Truncate(coding))
			}
		}
	}
	return nil
}

// unquotedParameters matches media types with parameters that need quotes by RFC 9110, section
// 5.6.6, and lack them. Many programs send URLs like that.
var unquotedParameters = regexp.MustCompile(`^[^;]+(\s*;\s*[^\s;=]+=[^\s;"]+)+$`)

// parseContentType returns the content type to store with a value.
func parseContentType(h http.Header) (string, error) {
	sent := h["Content-Type"]
	switch {
	case len(sent) == 0 || len(sent) == 1 && sent[0] == "":
		return web.PlainText, nil
	case len(sent) > 1:
		return "", errkind.Errorf(errkind.ErrBadHeader, "The request has %d Content-Type headers. Send only one.", len(sent))
	}
	text := sent[0]
	if text == formType { // curl -d sends this for any data
		return web.PlainText, nil
	}
	if len(text) > backup.MaxContentType {
		return "", errkind.Errorf(errkind.ErrBadHeader, "Content-Type has %d characters, but the limit is %d.", len(text), backup.MaxContentType)
	}
	mediaType, _, err := mime.ParseMediaType(text)
	if errors.Is(err, mime.ErrInvalidMediaParameter) && unquotedParameters.MatchString(text) {
		err = nil
	}
	switch {
	case err != nil || !strings.Contains(mediaType, "/") || !web.IsPrintable(text):
		return "", errkind.Errorf(errkind.ErrBadHeader, "Content-Type %q is not a valid media type. Send a type such as text/plain, or omit the header.", web.Truncate(text))
	case mediaType == formType:
		return web.PlainText, nil // as above, with parameters
	}
	return text, refuseForm(mediaType)
}

// refuseForm refuses what curl -F sends: the boundaries of the form would become a part of the
// value.
func refuseForm(mediaType string) error {
	if mediaType != "multipart/form-data" {
		return nil
	}
	return errkind.Errorf(errkind.ErrUnsupported, "The body is a multipart form, as sent by curl -F. Send the file as the raw body: curl -T FILE URL")
}

// setVersionHeaders tells the client which version it has written or read, and returns its ETag.
func setVersionHeaders(w *web.Response, v version.Version) string {
	tag := formatETag(v)
	w.Set("Etag", tag)
	w.Set("Last-Modified", v.Time().Format(http.TimeFormat))
	return tag
}

func formatETag(v version.Version) string {
	b, _ := v.AppendText(append(make([]byte, 0, 64), '"')) // the error is always nil
	return string(append(b, '"'))
}
