package api

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
)

// precondition holds the If-Match and If-None-Match headers of a write. The zero value is an
// unconditional write.
type precondition struct {
	match, noneMatch []string
	// resolves is set if If-Match contains the ETag for all values of the key; see
	// formatAllValuesTag. The write then discards the conflicting values, provided that their
	// checksum still equals conflicting.
	resolves    bool
	conflicting string
}

// parseCondition returns the precondition in h (RFC 9110, section 13). It rejects
// If-Unmodified-Since, because a resolution of one second cannot distinguish versions.
func parseCondition(h http.Header) (c precondition, err error) {
	// If-Unmodified-Since is ignored if If-Match is present (section 13.1.4).
	if _, present := h["If-Unmodified-Since"]; present && h["If-Match"] == nil {
		return c, errkind.Errorf(errkind.ErrUnsupported,
			"If-Unmodified-Since is not supported on writes, because a value can change many times per second. "+
				"Use If-Match with the ETag.")
	}
	for _, name := range []string{"If-Match", "If-None-Match"} {
		if headers := h[name]; headers != nil && skipCommas(strings.Join(headers, ",")) == "" {
			return c, errkind.Errorf(errkind.ErrBadHeader, "%s contains no ETag. Send the ETag that you read, or *.",
				name)
		}
	}
	c.match = h["If-Match"]
	c.noneMatch = h["If-None-Match"]
	if len(c.match) != 1 {
		return c, nil
	}
	tag, _, _ := cutTag(strings.TrimSpace(c.match[0]))
	var current string
	current, c.conflicting, c.resolves = strings.Cut(strings.Trim(tag, `"`), "+")
	switch {
	case c.resolves && current == noValue:
		c.match = nil
		c.noneMatch = []string{"*"}
	case c.resolves:
		c.match = []string{`"` + current + `"`}
	}
	return c, nil
}

func (c precondition) isSet() bool { return c.match != nil || c.noneMatch != nil }

// isMet reports whether the precondition holds for the current value (RFC 9110, sections 13.1.1 and
// 13.1.2).
func (c precondition) isMet(current replication.Meta) bool {
	if current.Version.IsZero() || current.Deleted {
		return c.match == nil
	}
	tag := formatETag(current.Version)
	return (c.match == nil || matchesTag(c.match, tag, false)) && !matchesTag(c.noneMatch, tag, false)
}

// write executes w if the condition is met.
func (c precondition) write(ctx context.Context, to *access.Coordinator, w access.Write) (replication.Receipt, error) {
	if c.isSet() {
		w.If = c.isMet
	}
	return c.resolveConflict(ctx, to, w.Key, func() (replication.Receipt, error) { return to.Write(ctx, w) })
}

// explainFailure converts the error of a write with precondition c to an error for the client. If
// the precondition was not met, it also sets the ETag of the current value.
func (a *API) explainFailure(w *web.Response, c precondition, err error) error {
	failed, isUnmet := errors.AsType[*replication.ConditionError](err)
	switch {
	case errors.Is(err, replication.ErrBadLevel):
		return errkind.Errorf(errkind.ErrBadParameter,
			"A conditional write, or a write with keep, requires at least a majority of the members. "+
				"Omit w, or set it to quorum, all or a larger number.")
	case !isUnmet:
		return err
	case !c.isSet(): // keep was requested, but the key has no value
		return replication.ErrNotFound
	}
	tag := ""
	if !failed.Current.Version.IsZero() && !failed.Current.Deleted {
		tag = setVersionHeaders(w, failed.Current.Version)
		a.setExpires(w, failed.Current.Ends)
	}
	switch {
	case tag == "" && c.match == nil: // likewise
		return replication.ErrNotFound
	case c.resolves: // do not suggest the current ETag, which would not resolve the conflict
		return errkind.Errorf(errkind.ErrPrecondition,
			"The values of this key have changed since you read them. Nothing was written. "+
				"GET /-/conflicts/KEY returns the current values.")
	case findForeignTag(c.match) != "":
		return errkind.Errorf(errkind.ErrPrecondition, foreignTagDetail, findForeignTag(c.match), "written")
	case tag == "":
		return errkind.Errorf(errkind.ErrPrecondition,
			"The key does not exist. Nothing was written. Use If-None-Match: * to create it.")
	case c.match == nil:
		return errkind.Errorf(errkind.ErrPrecondition, "The key already exists, with ETag %s. Nothing was written.",
			tag)
	}
	return errkind.Errorf(errkind.ErrPrecondition,
		"The value has changed, and its ETag is now %s. Nothing was written. "+
			"Read the value again and retry with the new ETag.", tag)
}
