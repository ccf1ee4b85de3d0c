package replication

import (
	"context"
	"time"
)

// These methods keep the calls of Write in tests short.

func (n *Node) PutIf(ctx context.Context, key string, value []byte, contentType string, level Level, holds func(Meta) bool) (Receipt, error) {
	return n.PutWithTTL(ctx, 0, key, value, contentType, level, holds)
}

func (n *Node) PutWithTTL(
	ctx context.Context, ttl time.Duration, key string, value []byte, contentType string, level Level, holds func(Meta) bool,
) (Receipt, error) {
	return n.Write(ctx, Write{Key: key, Value: value, ContentType: contentType, TTL: ttl, Level: level, If: holds})
}

func (n *Node) DeleteIf(ctx context.Context, key string, level Level, holds func(Meta) bool) (Receipt, error) {
	return n.Write(ctx, Write{Key: key, Delete: true, Level: level, If: holds})
}
