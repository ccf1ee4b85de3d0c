package client

import "context"

// Discover refreshes the server list without waiting for the interval.
func (c *Client) Discover(ctx context.Context) error { return c.discover(ctx) }
