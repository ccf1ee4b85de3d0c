package api

import "github.com/protocol7/snakes/node/internal/frontend/clientconn"

// RedisConnection describes the connection of a Redis client, for the web UI.
type RedisConnection = clientconn.RedisClient
