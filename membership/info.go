package membership

import (
	"encoding/json"
	"fmt"
	"regexp"
	"time"

	"github.com/hashicorp/memberlist"
)

// info is what a node says about itself. It is small, because each gossip message about the node
// includes it.
type info struct {
	Name    string `json:"n"`
	Address string `json:"a"`
	Version string `json:"v,omitempty"`
	// Protocol is Member.Protocol. Nodes of earlier releases omit it, also when they relay the info of
	// another node.
	Protocol uint8 `json:"p,omitempty"`
	// Cluster is the id of the cluster of the node's roster, or "" while joining.
	Cluster string `json:"c,omitempty"`
	// Counted reports whether the node is a member of that cluster, not a learner.
	Counted bool `json:"m,omitempty"`
	// Discovering reports whether the node wants to join another cluster than its own, see
	// wantsOtherCluster.
	Discovering bool `json:"s,omitempty"`
	// JoinOnly is Config.JoinOnly. It is set only while Cluster is empty, because gossip has no space
	// for both. Releases before 1.3.0 ignore it.
	JoinOnly bool `json:"j,omitempty"`
	// Written reports whether anything was written to that cluster.
	Written  bool `json:"w,omitempty"`
	Synced   bool `json:"y,omitempty"`
	Draining bool `json:"d,omitempty"`
	Stopped  bool `json:"x,omitempty"`
	// Disk is Member.Disk.
	Disk string `json:"f,omitempty"`
	// At is when the node created this info, in nanoseconds of its own wall clock. Of two infos of
	// one node, the later one counts.
	At int64 `json:"t"`
}

// supersedes reports whether i replaces old, an info of the same node. If their times are equal, old
// may be a copy of i that lost its Protocol when a node of an earlier release relayed it.
func (i info) supersedes(old info) bool {
	return i.At > old.At || i.At == old.At && i.Protocol > old.Protocol
}

// equalIgnoringTime reports whether a and b are equal except for At.
func equalIgnoringTime(a, b info) bool {
	a.At, b.At = 0, 0
	return a == b
}

// encode returns the encoded form for gossip. i must be valid. The result is shorter than
// memberlist's limit, above which memberlist panics, because validate limits each string and
// excludes characters that JSON escapes. See TestInfoFitsIntoGossip.
func (i info) encode() []byte {
	b, err := json.Marshal(i)
	if err != nil || len(b) > memberlist.MetaMaxSize {
		panic(fmt.Sprintf("membership: metadata of %d bytes: %v", len(b), err)) // a bug in validate
	}
	return b
}

// encodeInfos encodes infos for messages. An info that was read from disk may be too long for
// gossip, but not for messages.
func encodeInfos(infos map[string]info) map[string]json.RawMessage {
	encoded := make(map[string]json.RawMessage, len(infos))
	for id, i := range infos {
		encoded[id], _ = json.Marshal(i) // cannot fail: texts, numbers and booleans
	}
	return encoded
}

func decodeInfo(b []byte, now time.Time) (info, error) {
	var i info
	if err := json.Unmarshal(b, &i); err != nil {
		return info{}, fmt.Errorf("decode member metadata: %w", err)
	}
	return i, i.validate(now)
}

// maxAhead is how far the clock of a node may be ahead of this one's. Without a battery, clocks are
// wrong by decades. But an info from a time that never comes could never be replaced by a later
// one.
const maxAhead = 100 * 365 * 24 * time.Hour

// maxProtocol is the highest protocol revision with which every info fits into a gossip message.
const maxProtocol = 99

// diskPattern also matches words that later releases may use.
var diskPattern = regexp.MustCompile(`^[a-z]{0,8}$`)

// validate returns an error for an info that no node sends.
func (i info) validate(now time.Time) error {
	if time.Unix(0, i.At).Sub(now) > maxAhead {
		return fmt.Errorf("member metadata has a timestamp far in the future: %d", i.At)
	}
	if validAddress(i.Address) != nil || !namePattern.MatchString(i.Name) || !versionPattern.MatchString(i.Version) || i.Cluster != "" && !idPattern.MatchString(i.Cluster) ||
		!diskPattern.MatchString(i.Disk) || i.Protocol > maxProtocol || i.JoinOnly && i.Cluster != "" {
		return fmt.Errorf("invalid member metadata: %.200q", fmt.Sprint(i))
	}
	return nil
}
