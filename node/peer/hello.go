package peer

import (
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

const (
	// peerType is the content type of all bodies between nodes.
	peerType = "application/vnd.snakes.peer"
	// protocol is the version of the protocol between nodes. There is only one so far.
	protocol = "1"
)

// The headers between nodes. A request names its sender and the intended receiver, an answer its
// sender.
const (
	headerProtocol = "Snakes-Protocol"
	headerFrom     = "Snakes-From"    // node id
	headerTo       = "Snakes-To"      // node id
	headerCluster  = "Snakes-Cluster" // cluster id, empty while joining
	headerAddress  = "Snakes-Address" // HOST:PORT
	headerOrigin   = "Snakes-Origin"  // hexadecimal
	headerRoster   = "Snakes-Roster"  // stamp
	// headerFormat is the highest format of records that the sender knows. Nodes refuse others that
	// say nothing, as those of preview 1 do.
	headerFormat = "Snakes-Format"
)

var ownFormat = strconv.Itoa(replication.Format)

// checkFormat returns an error if the headers are from a node that does not know all records.
func checkFormat(h http.Header) error {
	if h.Get(headerFormat) == "" {
		return fmt.Errorf("%w: node %.40s runs preview 1 (commit e7419cd); upgrade it to preview 2 (commit 8d16b80) first",
			web.ErrProtocol, h.Get(headerFrom))
	}
	return nil
}

// Roster is what this node knows about the members of the cluster.
type Roster interface {
	// Stamp is a short text, fit for a header, that changes whenever what State returns does.
	Stamp() string
	// State is all that this node knows of the roster.
	State() []byte
	// Merge merges the State of another node. When it has returned nil, snapshots of the cluster
	// show the result. After membership.ErrNotEnrolled only learners are missing.
	Merge(state []byte) error
}

func setHello(h http.Header, hello membership.Hello) {
	h.Set(headerFrom, hello.ID)
	h.Set(headerCluster, hello.ClusterID)
	h.Set(headerAddress, hello.Address)
	h.Set(headerOrigin, strconv.FormatUint(hello.Origin, 16))
}

func parseHello(h http.Header) (membership.Hello, error) {
	hello := membership.Hello{ID: h.Get(headerFrom), ClusterID: h.Get(headerCluster), Address: h.Get(headerAddress)}
	if !isHexadecimal(hello.ID) || len(hello.ID) != 32 {
		return hello, web.Errorf(web.ErrBadHeader, "%s is not a node id", headerFrom)
	}
	if !isHexadecimal(hello.ClusterID) || len(hello.ClusterID) > 64 {
		return hello, web.Errorf(web.ErrBadHeader, "%s is not a cluster id", headerCluster)
	}
	if _, _, err := net.SplitHostPort(hello.Address); err != nil || len(hello.Address) > 300 || !web.IsPrintable(hello.Address) {
		return hello, web.Errorf(web.ErrBadHeader, "%s is not HOST:PORT", headerAddress)
	}
	origin, err := strconv.ParseUint(h.Get(headerOrigin), 16, 64)
	if err != nil || origin == 0 {
		return hello, web.Errorf(web.ErrBadHeader, "%s is not an origin", headerOrigin)
	}
	hello.Origin = origin
	return hello, nil
}

// isHexadecimal reports whether s only has lower-case hexadecimal digits.
func isHexadecimal(s string) bool { return strings.Trim(s, "0123456789abcdef") == "" }

// sentBy returns an error if the response was not sent by node id, in this protocol.
func sentBy(response *http.Response, id string) error {
	theirs := response.Header.Get(headerProtocol)
	contentType := response.Header.Get("Content-Type")
	switch from := response.Header.Get(headerFrom); {
	case theirs == "" && response.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%w: %w", web.ErrBadMessage, replication.ErrUnknownRequest)
	case theirs == "" || contentType != peerType && theirs == protocol:
		return fmt.Errorf("%w: status %d with %.80q is not a valid response from a node", web.ErrBadMessage, response.StatusCode, contentType)
	case theirs != protocol:
		return fmt.Errorf("%w: this node uses protocol %s, the other node %.20s", web.ErrProtocol, protocol, theirs)
	case from != id:
		return fmt.Errorf("%w: node %.40q responds at that address", web.ErrMisdirected, from)
	}
	return nil
}
