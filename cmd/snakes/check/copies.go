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

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/client"
)

// copyLimit is how long replicas may differ while all members are available. A member that returns
// catches up within 15 s, unless it has missed a lot of data.
const copyLimit = 15 * time.Second

// maxDeleted limits the number of deleted keys that are remembered from earlier rounds.
const maxDeleted = 10_000

// copies finds keys whose local copies differ between the servers. Reads at the default level do
// not show such a difference, but the key may be lost or revived when another disk fails.
type copies struct {
	servers []*client.Client // one client per server
	prefix  string
	differ  map[string]difference // by key, as of the last comparison
	at      time.Time             // the time of the last comparison
	deleted map[string]bool       // the deleted keys of earlier rounds
}

type difference struct {
	what   string        // the version on each server
	lasted time.Duration // counting only the time in which all members were available
}

// recordDeleted remembers that the keys of the given operations have been deleted. It skips keys
// with a write of unknown outcome, which may still recreate the key.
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

// describeCopies formats the ETag of each server.
func describeCopies(etags []string) string {
	var text []string
	for i, etag := range etags {
		text = append(text, fmt.Sprintf("n%d has %s", i, cmp.Or(etag, "nothing")))
	}
	return strings.Join(text, ", ")
}

// listKeys returns the ETag of each key on each server, or "" where the key is missing. If some
// servers fail, it returns the keys of the others and an error.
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
					continue // each server expires the key by its own clock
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

// compareKeys reports whether all servers store the same versions, and returns a violation for each
// key that has differed in the same way for longer than copyLimit. A key that is being written
// differs in another way each time. healthy is the time since which all members have been
// available.
func (c *copies) compareKeys(etags map[string][]string, healthy, now time.Time) (same bool, wrong []history.Violation) {
	if c.at.After(healthy) {
		healthy = c.at
	}
	c.at = now
	differ := map[string]difference{}
	for key, each := range etags {
		if len(slices.Compact(slices.Clone(each))) == 1 {
			continue
		}
		d := difference{what: describeCopies(each)}
		if before := c.differ[key]; before.what == d.what {
			d.lasted = before.lasted + now.Sub(healthy)
		}
		if d.lasted > copyLimit {
			wrong = append(wrong, history.Violationf(history.DivergedReplicas,
				"%s: the copies still differ after all members have been available for %v: %s",
				key, copyLimit, d.what))
		}
		differ[key] = d
	}
	c.differ = differ
	history.Sort(wrong)
	return len(differ) == 0, wrong
}

// compareCopies compares the servers' local copies, and reports whether they are equal. It returns
// false while a member is unavailable.
func (r *run) compareCopies(ctx context.Context) bool {
	etags, err := r.copies.listKeys(ctx)
	r.report(r.findRevived(etags)...)
	healthy := r.members.healthySince()
	if err != nil || healthy.IsZero() {
		return false
	}
	same, wrong := r.copies.compareKeys(etags, healthy, time.Now())
	r.report(wrong...)
	return same
}

// findRevived returns a violation for each key that was deleted in an earlier round, but can be
// read through the first server that stores it.
func (r *run) findRevived(etags map[string][]string) (wrong []history.Violation) {
	for key, each := range etags {
		if !r.copies.deleted[key] {
			continue
		}
		i := slices.IndexFunc(each, func(etag string) bool { return etag != "" })
		if a := r.endpoints[i].Request(http.MethodGet, "/"+key, "", nil); a.Status == http.StatusOK {
			wrong = append(wrong, history.Violationf(history.RevivedKey,
				"%s: was deleted in an earlier round, but n%d returns it again at version %v", key, i, a.Version))
		}
	}
	return wrong
}

// awaitCopies waits until the servers agree on the keys of this run, and then on all keys. It
// returns early if a member stays unavailable or is catching up.
func (r *run) awaitCopies(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.Recovery+copyLimit)
	defer cancel()
	healthy := time.Now()
	for ; !r.compareCopies(ctx) && len(r.Violations) == 0 && ctx.Err() == nil; time.Sleep(retryPause) {
		if !r.members.healthySince().IsZero() {
			healthy = time.Now()
		} else if time.Since(healthy) > marginAfter {
			return
		}
	}
	r.awaitDigests(ctx, r.copies.fetchDigests)
}

// awaitDigests waits until the digests of all servers are equal. They cover the keys of other
// clients too, so it returns without a verdict if a digest changes. It also returns if a member is
// unavailable or catching up.
func (r *run) awaitDigests(ctx context.Context, fetch func(context.Context) ([]string, error)) {
	began := time.Now()
	first := ""
	for ; ctx.Err() == nil && len(r.Violations) == 0; pause(ctx, retryPause) {
		digests, err := fetch(ctx)
		what := strings.Join(digests, ", ")
		if err != nil || len(slices.Compact(digests)) == 1 {
			return
		}
		if first != "" && what != first || r.members.healthySince().IsZero() {
			return
		}
		first = what
		if time.Since(began) > copyLimit {
			r.report(history.Violationf(history.DivergedReplicas,
				"the members still store different keys after all have been available for %v: their digests are %s",
				copyLimit, what))
			return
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
