package peer

import "context"

// opScripts carries the requests between the script caches of nodes.
var opScripts = newMessage("scripts", codeBytes, maxRequest, codeBytes, maxRequest)

// QueryScripts sends a request to ServerConfig.Scripts on node id and returns the response. The
// request may arrive twice.
func (p *Client) QueryScripts(ctx context.Context, id string, request []byte) ([]byte, error) {
	return invoke(ctx, p, opScripts, id, request)
}
