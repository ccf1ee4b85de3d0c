package peer

import "context"

// opTokens carries a change of the stored tokens.
var opTokens = newMessage("tokens", codeBytes, maxRequest, codeBytes, maxRequest)

// SendTokens sends a message to ServerConfig.Tokens on node id and returns the response. The message may arrive twice.
func (p *Client) SendTokens(ctx context.Context, id string, message []byte) ([]byte, error) {
	return invoke(ctx, p, opTokens, id, message)
}
