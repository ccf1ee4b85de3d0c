package command

import (
	"bytes"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Rename describes a rename between two different keys.
type Rename struct {
	// IfAbsent is set for RENAMENX.
	IfAbsent bool
}

// planRename returns the Plan function of RENAME or, if ifAbsent is set, RENAMENX.
func planRename(ifAbsent bool) planFunc {
	renameToItself := func(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
		switch {
		case !entry.Exists:
			return errNoSuchKey
		case ifAbsent:
			return resp.Number(0)
		}
		return resp.OK
	}
	return func(args [][]byte) Plan {
		if bytes.Equal(args[1], args[2]) {
			return Plan{Apply: renameToItself, Args: args[1:2], Width: 1, Join: joinOne}
		}
		return Plan{Rename: &Rename{IfAbsent: ifAbsent}, Args: args[1:3], Width: 1}
	}
}
