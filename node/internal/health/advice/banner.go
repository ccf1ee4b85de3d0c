package advice

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/credentials"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/verdict"
)

// Banner is the text that a node prints once it is listening.
type Banner struct {
	Version, Name, Cluster string
	Directory              string // the data directory
	Address                string // the advertised HOST:PORT

	Certificate credentials.Certificate // nil without TLS
	HasTokens   bool
	IsReplica   bool
	// Wait is the result of DescribeWait.
	Wait string
	// SharedFlags has the flags that an additional node also needs, each after a space.
	SharedFlags string
	// NeedsSecretFile is set if no other node can connect, because the node has generated its secret.
	NeedsSecretFile bool
}

// Print writes where the node listens and what to do next, in one call of Write. Its commands can be pasted as they
// are, except for the TOKEN placeholder: a real token must not appear in a log.
func (b Banner) Print(w io.Writer) {
	host, port, _ := net.SplitHostPort(b.Address) // always valid
	next, _ := strconv.Atoi(port)
	curlOptions := ""
	redisOptions := ""
	if b.Certificate != nil {
		host, curlOptions = b.Certificate.CurlAdvice(host)
		redisOptions = "--tls " + curlOptions // redis-cli has the same --cacert option
	}
	if b.HasTokens {
		curlOptions += `-H "Authorization: Bearer TOKEN" `
		redisOptions += "-a TOKEN "
	}
	url := client.ServerURL(net.JoinHostPort(host, port), b.Certificate != nil)
	wait := b.Wait
	example := text.Quote(url + "/foo")
	switch {
	case wait == "":
	case b.IsReplica:
		wait += "\n"
	default:
		wait += "; until then only ?w=1 and ?r=1 are served\n"
		example = fmt.Sprintf(`"%s/foo?w=1"`, url)
	}
	nextNode := fmt.Sprintf("snakes -p %d -d data%[1]d%s --join %s", next+1, b.SharedFlags, text.Quote(b.Address))
	if b.NeedsSecretFile {
		nextNode = "first restart this node with --secret-file"
	}
	fmt.Fprintf(w, `snakes %s: node %s of cluster %s
  data       %s
%s  try        curl %s-X PUT -d "some value" %s
  redis      redis-cli %s-h %s -p %s
  web UI     %s/-/ui/
  members    %s/-/members
  next node  %s
`, b.Version, b.Name, b.Cluster, b.Directory, wait, curlOptions, example,
		redisOptions, host, port, url, url, nextNode)
}

// DescribeWait returns the banner line that lists the members or the seeds that a node is waiting for before
// it can serve requests at the default consistency level. It returns "" if the node is not waiting.
func DescribeWait(s *membership.Snapshot, seeds []string) string {
	switch missing := missingQuorum(s); {
	case s.Joined() && missing == nil:
		return ""
	case missing != nil:
		return fmt.Sprintf("  waits for  %s, because reads and writes need %d of %d members",
			strings.Join(missing.Receipt.Missing, ", "), missing.Need, missing.Known)
	case len(seeds) > 0:
		return "  joining    " + strings.Join(seeds, ",")
	}
	return "  joining    previously known members"
}

// FindRedisFile returns the path of a Redis server's data in or next to the data directory, or "" if there is none
// that still has to be imported.
func FindRedisFile(data string) string {
	exists := func(dir, name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	}
	// In a container, the data directory is usually one level below the root of the volume.
	for _, dir := range []string{data, filepath.Join(data, "..")} {
		// An append-only file is newer than the snapshot. The import explains how to replay it.
		for _, name := range []string{"appendonlydir", "appendonly.aof", "dump.rdb"} {
			if exists(dir, name) && !exists(dir, verdict.ImportMarker) {
				return filepath.Join(dir, name)
			}
		}
	}
	return ""
}
