package script

import (
	"crypto/sha1"
	"encoding/hex"
	"strings"
	"sync/atomic"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// maxSource limits the length of a script in bytes.
const maxSource = 256 << 10

// script is the source text of a script.
type script struct {
	hash, source string
	// body is the source without the shebang, if there is one.
	body string
	// readOnly is set by the no-writes flag.
	readOnly bool
	// forwardedAt is when the source was last forwarded, see Call.SourceToForward.
	forwardedAt atomic.Int64
}

func hashOf(source []byte) string {
	sum := sha1.Sum(source)
	return hex.EncodeToString(sum[:])
}

// newScript parses the optional shebang line, such as "#!lua flags=no-writes". It returns nil and an
// error reply if the line is invalid.
func newScript(hash, source string) (*script, resp.Reply) {
	s := &script{hash: hash, source: source, body: source}
	if !strings.HasPrefix(source, "#!") {
		return s, resp.Reply{}
	}
	line, _, found := strings.Cut(source, "\n")
	fields := strings.Fields(line[2:])
	if !found || len(fields) == 0 {
		return nil, resp.Errorf("ERR Invalid script shebang")
	}
	if fields[0] != "lua" {
		return nil, resp.Errorf("ERR Could not find scripting engine '%s'", fields[0])
	}
	for _, option := range fields[1:] {
		flags, ok := strings.CutPrefix(option, "flags=")
		if !ok {
			return nil, resp.Errorf("ERR Unknown lua shebang option: %s", option)
		}
		if flags == "" {
			continue
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				s.readOnly = true
			case "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys":
			case "allow-key-locking": // an extension of Upstash, which @upstash/ratelimit sends
			default:
				return nil, resp.Errorf("ERR Unexpected flag in script shebang: %s", flag)
			}
		}
	}
	s.body = source[len(line):] // The newline stays, so that errors report the right line.
	return s, resp.Reply{}
}
