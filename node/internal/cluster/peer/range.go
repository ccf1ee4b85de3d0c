package peer

import (
	"context"

	"github.com/protocol7/snakes/replication"
)

var (
	// opRange lists a range of keys with their metadata.
	opRange = newMessage("range", codeSpan, maxRequest, codeStretch, maxState)
	// opMatch is opRange with Span.Known. Its response is usually a single flag, so it uses a pipeline.
	opMatch = newMessage("match", codeKnownSpan, maxRequest, codeKnownStretch, maxState)
)

// matchRevision is the first membership.Protocol that has opMatch, which is that of release 1.16.0.
const matchRevision = 10

// Range implements replication.Peers.
func (p *Client) Range(ctx context.Context, id string, span replication.Span) (replication.RangeResult, error) {
	if span.Known == (replication.RangeHash{}) || p.RevisionOf == nil || p.RevisionOf(id) < matchRevision {
		return invoke(ctx, p, opRange, id, span)
	}
	if _, err := p.linkTo(id); err != nil {
		return replication.RangeResult{}, err
	}
	defer p.running.Done()
	return invoke(ctx, p, opMatch, id, span)
}

// codeSpan encodes or decodes a key range. It checks only the lengths and the limit.
func codeSpan(c *codec, s *replication.Span) {
	codeText(c, &s.Prefix, replication.MaxKeyBytes)
	codeText(c, &s.After, replication.MaxKeyBytes)
	codeNumber(c, &s.Limit, replication.MaxSpan)
}

func codeKnownSpan(c *codec, s *replication.Span) {
	codeSpan(c, s)
	if c.writing {
		c.data = append(c.data, s.Known[:]...)
	} else {
		copy(s.Known[:], c.take(uint64(len(s.Known))))
	}
}

func codeStretch(c *codec, s *replication.RangeResult) {
	codeFlags(c, &s.More)
	codeList(c, &s.Entries, minHeld+1, func(c *codec, e *replication.Entry) {
		codeKey(c, &e.Key)
		codeMeta(c, &e.Meta)
	})
}

func codeKnownStretch(c *codec, s *replication.RangeResult) {
	codeFlags(c, &s.IsKnown)
	if !s.IsKnown {
		codeStretch(c, s)
	}
}
