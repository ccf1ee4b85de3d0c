package check

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/client/history"
)

// copyLimit is how long members that are all there may differ. A member that is back has what it
// missed within 15 s, unless that is much.
const copyLimit = 15 * time.Second

// maxDeleted is how many keys of earlier rounds must stay deleted, after which others take their
// place.
const maxDeleted = 10_000

// copies finds keys of which the servers do not have the same on their own disks. Such a key is
// lost with the next disk, or comes back after it was deleted, and no read at the default level
// shows it before.
type copies struct {
	servers []*client.Client // one each
	prefix  string
	differ  map[string]difference // by key, as of the last comparison
	at      time.Time             // of it
	deleted map[string]bool       // keys of earlier rounds
}

type difference struct {
	what   string        // each server has
	lasted time.Duration // while all members were there
}

// recordDeleted notes the keys of some operations, all of which were deleted after them. A write
// that may still happen may bring its key back.
func (c *copies) recordDeleted(past []history.Operation) {
	if len(c.deleted) > maxDeleted {
		clear(c.deleted)
	}
	for _, o := range past {
		c.deleted[o.Key] = true
	}
	for _, o := range past {
		if o.Kind != history.Get && o.Outcome == history.Unknown {
			delete(c.deleted, o.Key)
		}
	}
}

// describeCopies says what each server has, by its ETag.
func describeCopies(etags []string) string {
	var text []string
	for i, etag := range etags {
		text = append(text, fmt.Sprintf("n%d has %s", i, cmp.Or(etag, "nothing")))
	}
	return strings.Join(text, ", ")
}

// listKeys returns the ETag that each server has of each key, empty for nothing, and an error if
// some servers gave no answer.
func (c *copies) listKeys(ctx context.Context) (etags map[string][]string, missing error) {
	etags = map[string][]string{}
	for i, server := range c.servers {
		for page, err := range server.Pages(ctx, client.Span{Prefix: c.prefix, Limit: client.MaxPage}, client.One) {
			if err != nil {
				missing = err
				break
			}
			for _, k := range page.Keys {
				if !k.Ends.IsZero() {
					continue // it ends by the clock of each server
				}
				if etags[k.Key] == nil {
					etags[k.Key] = make([]string, len(c.servers))
				}
				etags[k.Key][i] = strings.Trim(k.ETag, `"`)
			}
		}
	}
	return etags, missing
}

// compareKeys reports whether the servers have the same, and returns what has differed for too
// long: a key that is written meanwhile differs in another way each time. All members have been
// there since whole.
func (c *copies) compareKeys(etags map[string][]string, whole, now time.Time) (same bool, wrong []string) {
	if c.at.After(whole) {
		whole = c.at
	}
	c.at = now
	differ := map[string]difference{}
	for key, each := range etags {
		if len(slices.Compact(slices.Clone(each))) == 1 {
			continue
		}
		d := difference{what: describeCopies(each)}
		if before := c.differ[key]; before.what == d.what {
			d.lasted = before.lasted + now.Sub(whole)
		}
		if d.lasted > copyLimit {
			wrong = append(wrong, fmt.Sprintf("%s: the replicas still differ after all members have been available for %v: %s", key, copyLimit, d.what))
		}
		differ[key] = d
	}
	c.differ = differ
	slices.Sort(wrong)
	return len(differ) == 0, wrong
}

// compareCopies compares what the servers have while the cluster is whole, and reports whether it
// is the same.
func (r *run) compareCopies(ctx context.Context) bool {
	etags, err := r.copies.listKeys(ctx)
	r.Wrong = append(r.Wrong, r.findRevived(etags)...)
	whole := r.members.wholeSince()
	if err != nil || whole.IsZero() {
		return false
	}
	same, wrong := r.copies.compareKeys(etags, whole, time.Now())
	r.Wrong = append(r.Wrong, wrong...)
	return same
}

// findRevived returns the keys that were deleted in earlier rounds and are there again for clients
// of the first server that has them.
func (r *run) findRevived(etags map[string][]string) (wrong []string) {
	for key, each := range etags {
		if !r.copies.deleted[key] {
			continue
		}
		i := slices.IndexFunc(each, func(etag string) bool { return etag != "" })
		if a := r.endpoints[i].Ask(http.MethodGet, "/"+key, "", nil); a.Status == http.StatusOK {
			wrong = append(wrong, fmt.Sprintf("%s: was deleted in an earlier round, but n%d returns it again at version %v", key, i, a.Version))
		}
	}
	return wrong
}

// awaitCopies waits until all servers have the same, unless a member is away or fetches much: first
// the keys of this run, then all.
func (r *run) awaitCopies(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.Recovery+copyLimit)
	defer cancel()
	for whole := time.Now(); !r.compareCopies(ctx) && len(r.Wrong) == 0 && ctx.Err() == nil; time.Sleep(retryPause) {
		if !r.members.wholeSince().IsZero() {
			whole = time.Now()
		} else if time.Since(whole) > after {
			return
		}
	}
	r.awaitDigests(ctx, r.copies.fetchDigests)
}

// awaitDigests waits until all servers have the same of all keys, those of other users included. It
// ends when one of them writes meanwhile, and when a member is away or fetches what it missed.
func (r *run) awaitDigests(ctx context.Context, fetch func(context.Context) ([]string, error)) {
	for began, first := time.Now(), ""; ctx.Err() == nil && len(r.Wrong) == 0; pause(ctx, retryPause) {
		digests, err := fetch(ctx)
		what := strings.Join(digests, ", ")
		if err != nil || len(slices.Compact(digests)) == 1 || first != "" && what != first || r.members.wholeSince().IsZero() {
			return
		}
		if first = what; time.Since(began) > copyLimit {
			r.Wrong = append(r.Wrong, fmt.Sprintf("the members still store different keys after all have been available for %v: their digests are %s", copyLimit, what))
		}
	}
}

// fetchDigests returns the digest of each server.
func (c *copies) fetchDigests(ctx context.Context) (digests []string, err error) {
	for _, server := range c.servers {
		var all struct{ Digest string }
		answer, err := server.Raw(ctx, "/-/digest")
		if err = cmp.Or(err, json.Unmarshal(answer, &all)); err != nil {
			return nil, err
		}
		digests = append(digests, all.Digest)
	}
	return digests, nil
}
