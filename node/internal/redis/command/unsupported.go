package command

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Error codes for requests that Redis would accept and snakes rejects. They differ from ERR because
// phpredis turns ERR into a false return value, which applications mistake for a cache miss. It
// throws an exception for these codes.
const (
	// CodeUnsupported rejects a Redis data command that snakes does not implement.
	CodeUnsupported = "UNSUPPORTED"
	// CodeCrossSlot rejects a request that needs atomicity across databases.
	CodeCrossSlot = "CROSSSLOT"
	// CodeTooLarge rejects a key, value or command above the size limit.
	CodeTooLarge = "TOOLARGE"
)

// MissingFeature returns the feature whose absence caused a reply, or the zero Feature.
func MissingFeature(reply resp.Reply) resp.Feature {
	if reply.Lacks != 0 || reply.Kind != resp.Error {
		return reply.Lacks
	}
	code, _, _ := bytes.Cut(reply.Text, []byte(" "))
	switch string(code) {
	case CodeUnsupported:
		return resp.OtherCommand
	case CodeCrossSlot:
		return resp.SeveralDatabases
	case CodeTooLarge:
		return resp.LargeValues
	}
	return 0
}

// CodeOf returns the error code under which the rejections for a missing feature are reported. The
// client may have received ERR instead.
func CodeOf(f resp.Feature) string {
	switch f {
	case resp.SeveralDatabases:
		return CodeCrossSlot
	case resp.LargeValues, resp.LargeScripts, resp.LargeTransactions:
		return CodeTooLarge
	}
	return CodeUnsupported
}

// unsupported maps the Redis data commands that snakes lacks to the missing feature.
var unsupported = byCommand(map[resp.Feature]string{
	resp.FieldTTLs: `hexpire hexpireat hexpiretime hgetex hpersist hpexpire hpexpireat hpexpiretime
		hpttl hsetex httl`,
	resp.Geospatial: `geoadd geodist geohash geopos georadius georadius_ro georadiusbymember
		georadiusbymember_ro geosearch geosearchstore`,
	resp.Functions:     "fcall fcall_ro",
	resp.Serialization: "dump migrate restore",
	resp.OtherCommand:  "digest lcs move msetex sort sort_ro swapdb xackdel xdelex",
})

// absent holds further commands that snakes lacks. Clients expect "ERR unknown command" for them, but
// they are reported like the unsupported ones. A name that ends in "." stands for all commands of a
// module.
//
// The commands that clients and monitoring tools routinely send to detect features or topology are left
// out, so that they are not reported: ACL, ASKING, CLUSTER, COMMANDLOG, LASTSAVE, MODULE and REPLCONF.
var absent = byCommand(map[resp.Feature]string{
	resp.Modules: "bf. cf. cl. cms. ft. graph. json. tdigest. topk. ts.",
	resp.OtherCommand: `bgrewriteaof bgsave debug failover lolwut pfdebug pfselftest psync
		replicaof save shutdown slaveof sync vadd vrem vsim`,
})

// absentSubcommands is like absent for subcommands. It leaves out the probes CLIENT CAPA and
// CLIENT MAINT_NOTIFICATIONS.
var absentSubcommands = byCommand(map[resp.Feature]string{
	resp.Tracking: "client|getredir",
	resp.OtherCommand: `client|pause client|unblock client|unpause command|getkeysandflags latency|doctor
		latency|graph memory|doctor memory|malloc-stats memory|purge memory|stats sentinel|failover
		sentinel|monitor sentinel|remove sentinel|reset sentinel|set`,
})

func byCommand(commands map[resp.Feature]string) map[string]resp.Feature {
	features := make(map[string]resp.Feature)
	for feature, names := range commands {
		for name := range strings.FieldsSeq(names) {
			features[name] = feature
		}
	}
	return features
}

func lowerName(name []byte) string { return string(bytes.ToLower(truncate(name, maxQuoted))) }

// Unsupported returns the error reply and true if name is a Redis data command that snakes lacks.
func Unsupported(name []byte) (resp.Reply, bool) {
	feature, found := unsupported[lowerName(name)]
	if !found {
		return resp.Reply{}, false
	}
	reply := resp.Errorf("%s unknown command '%s': snakes does not support %s", CodeUnsupported, name, feature)
	return reply.Lacking(feature), true
}

// FindMissing returns the feature of a Redis command that snakes lacks, and the name under which to
// report it: the name in lower case, or for example "json.*" for a module. It returns zero values
// for all other names, including those of feature probes.
func FindMissing(name []byte) (label string, feature resp.Feature) {
	label = lowerName(name)
	if module, _, found := strings.Cut(label, "."); found && label != "ft._list" { // FT._LIST is a probe.
		feature = absent[module+"."]
		label = module + ".*"
	} else {
		feature = cmp.Or(unsupported[label], absent[label])
	}
	if feature == 0 {
		return "", 0
	}
	return label, feature
}

// subcommandFeature returns the feature of a subcommand that snakes lacks. args is the whole command.
func subcommandFeature(args [][]byte) resp.Feature {
	return absentSubcommands[lowerName(args[0])+"|"+lowerName(args[1])]
}
