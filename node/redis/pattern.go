package redis

import (
	"github.com/protocol7/snakes/node/redis/internal/glob"
	"github.com/protocol7/snakes/node/redis/internal/keyspace"
)

// CompileKeyPattern returns a function that matches names like the pattern of KEYS and SCAN.
func CompileKeyPattern(pattern string) func(name []byte) bool {
	return glob.Compile([]byte(pattern), keyspace.MaxName).Match
}
