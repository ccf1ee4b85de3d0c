package peer

import "context"

// opSentinel carries the messages of package sentinel.
var opSentinel = newMessage("sentinel", codeBytes, maxRequest, codeBytes, maxRequest)

// SendSentinel sends a message to ServerConfig.Sentinel on node id and returns the response. The
// message may arrive twice.
func (p *Client) SendSentinel(ctx context.Context, id string, message []byte) ([]byte, error) {
	return invoke(ctx, p, opSentinel, id, message)
}
