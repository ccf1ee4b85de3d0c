package peer

import (
	"context"
	"fmt"

	"github.com/protocol7/snakes/replication"
)

// maxForward is the maximum size of a batch. Until the cluster has membership.LargeBatches, it is maxRequest.
const maxForward = 4 << 20

// opForward carries the transactions that a node forwards to the owner of a database.
var opForward = newMessage("forward", codeBytes, maxForward, codeForwarded, maxRequest)

// forwarded is the response of opForward.
type forwarded struct {
	body []byte
	// isRepeated is set if the request may have arrived twice. It is not sent.
	isRepeated bool
}

func codeForwarded(c *codec, f *forwarded) {
	codeBytes(c, &f.body)
	f.isRepeated = c.repeated
}

// Forward sends a message to ServerConfig.Forwarded on node id and returns the response. It fails if the message may
// have arrived twice, because the response then describes only one of its effects. It uses a separate pipeline.
func (p *Client) Forward(ctx context.Context, id string, message []byte) ([]byte, error) {
	if _, err := p.linkTo(id); err != nil {
		return nil, err
	}
	defer p.running.Done()
	response, err := invoke(ctx, p, opForward, id, message)
	if response.isRepeated {
		return nil, fmt.Errorf("%s at node %s: %w", opForward.op, id, replication.ErrResponseLost)
	}
	return response.body, err
}
