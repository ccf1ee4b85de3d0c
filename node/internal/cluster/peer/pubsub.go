package peer

import "context"

// opPublish and opPubSub carry the batches and the queries of package pubsub.
var (
	opPublish = newMessage("publish", codeBytes, maxPeerBody, codeBytes, maxRequest)
	opPubSub  = newMessage("pubsub", codeBytes, maxState, codeBytes, maxState)
)

// PubSub handles the requests of package pubsub.
type PubSub interface {
	HandleBatch(request []byte) ([]byte, error)
	HandleQuery(ctx context.Context, request []byte) ([]byte, error)
}

// SendPublished sends a request to PubSub.HandleBatch on node id and returns the response. The
// request may arrive twice. It uses a separate pipeline, so that it does not queue behind writes.
func (p *Client) SendPublished(ctx context.Context, id string, request []byte) ([]byte, error) {
	if _, err := p.linkTo(id); err != nil {
		return nil, err
	}
	defer p.running.Done()
	return invoke(ctx, p, opPublish, id, request)
}

// QueryPubSub sends a request to PubSub.HandleQuery on node id and returns the response. The request
// may arrive twice.
func (p *Client) QueryPubSub(ctx context.Context, id string, request []byte) ([]byte, error) {
	return invoke(ctx, p, opPubSub, id, request)
}
