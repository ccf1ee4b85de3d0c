package clientconn

import "time"

// RedisClient describes the connection of a Redis client, for the web UI.
type RedisClient struct {
	ID        int64
	Addr      string
	Connected time.Time
	// User is the name of the client's token.
	User string
	// Name, Library and LibraryVersion are chosen by the client.
	Name, Library, LibraryVersion string
	Database                      int
	// Idle is the time since the last command, whose name is LastCommand.
	Idle        time.Duration
	LastCommand string
	// IsBlocked is set while that command waits.
	IsBlocked bool
}
