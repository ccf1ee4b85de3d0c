package command

import (
	"bytes"
	"strings"

	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/resp"
)

// Error codes for requests that Redis would accept and snakes rejects. They differ from ERR because
// phpredis turns ERR into a false return value, which applications mistake for a cache miss. It
// throws an exception for these codes.
const (
	// CodeUnsupported rejects a Redis data command that snakes does not implement.
	CodeUnsupported = "UNSUPPORTED"
	// CodeCrossSlot rejects a request that needs atomicity across keys.
	CodeCrossSlot = "CROSSSLOT"
	// CodeTooLarge rejects a key, value or command above the size limit.
	CodeTooLarge = "TOOLARGE"
)

// ErrCrossSlot rejects a command or transaction that must be atomic across keys.
const ErrCrossSlot = errreply.Error(CodeCrossSlot +
	" Keys in request don't hash to the same slot: snakes cannot update several keys atomically.")

// unsupported maps the Redis data commands that snakes lacks to the missing feature.
//
// Commands that clients send to detect features or topology, such as CLUSTER, MODULE and
// SSUBSCRIBE, are left out on purpose. Clients expect "ERR unknown command" for those.
var unsupported = func() map[string]string {
	features := make(map[string]string)
	for feature, names := range map[string]string{
		"TTLs on hash fields": `hexpire hexpireat hexpiretime hgetex hpersist hpexpire hpexpireat hpexpiretime
			hpttl hsetex httl`,
		"blocking pops, because it is not a job queue: each change rewrites the whole collection": `blmove blmpop
			blpop brpop brpoplpush bzmpop bzpopmax bzpopmin`,
		"atomicity across keys": `bitop copy lcs move msetex sdiffstore sinterstore sunionstore swapdb zdiffstore
			zinterstore zrangestore zunionstore`,
		"streams": `xack xackdel xadd xautoclaim xclaim xdel xdelex xgroup xinfo xlen xpending xrange xread
			xreadgroup xrevrange xsetid xtrim`,
		"geospatial indexes": `geoadd geodist geohash geopos georadius georadius_ro georadiusbymember
			georadiusbymember_ro geosearch geosearchstore`,
		"HyperLogLogs":             "pfadd pfcount pfmerge",
		"pub/sub":                  "publish spublish",
		"functions":                "fcall fcall_ro",
		"the serialization format": "dump migrate restore",
		"this command":             "delex digest sort sort_ro",
	} {
		for name := range strings.FieldsSeq(names) {
			features[name] = feature
		}
	}
	return features
}()

// Unsupported returns the error reply and true if name is a Redis data command that snakes lacks.
func Unsupported(name []byte) (resp.Reply, bool) {
	feature, found := unsupported[string(bytes.ToLower(truncate(name, maxQuoted)))]
	if !found {
		return resp.Reply{}, false
	}
	return resp.Errorf("%s unknown command '%s': snakes does not support %s", CodeUnsupported, name, feature), true
}
