package script

import "github.com/protocol7/snakes/node/internal/database/collection"

// formatArgument formats a number that a script passes to a command.
func formatArgument(n float64) []byte {
	if n == 0 {
		return []byte("0") // also for -0
	}
	return collection.AppendScore(nil, n)
}
