package verdict

import (
	"fmt"

	"github.com/protocol7/snakes/node/text"
)

// Service describes which client requests succeed at the default consistency level.
type Service string

// The services.
const (
	ReadsAndWrites Service = "reads and writes"
	ReadsOnly      Service = "reads"
	Nothing        Service = "nothing"
)

// service returns the service that the best node provides.
func (c *cluster) service() Service {
	switch {
	case c.bestNode().staysOut() || !c.hasSyncedMajority():
		return Nothing
	case c.isWritable():
		return ReadsAndWrites
	}
	return ReadsOnly
}

// hasSyncedMajority reports whether enough members have caught up for reads, and for the first phase of writes.
func (c *cluster) hasSyncedMajority() bool { return c.countReadable() >= c.bestView().Quorum }

// failure describes which requests fail in a cluster that rejects writes.
func (c *cluster) failure() string {
	switch v := c.bestView(); {
	case c.service() != ReadsOnly:
		return "Reads and writes fail"
	case len(v.AtomicDatabases) > 0 && c.lacksWorkingDisks(): // a read may have to store a head
		return "Writes fail, and so can reads of Redis databases"
	}
	return "Writes fail, but reads continue"
}

// countReadable returns the number of members that count toward a read quorum, which requires them
// to be caught up and reachable from the best node.
func (c *cluster) countReadable() int {
	caughtUp := 0
	for _, n := range c.members() {
		if state := n.status().State; !isDown(state) && state != "syncing" {
			caughtUp++
		}
	}
	return min(caughtUp, c.bestView().Alive)
}

// countWritable returns how many members can store writes.
func (c *cluster) countWritable() int {
	return max(0, c.bestView().Alive-c.badDisks().Count()-len(c.leavers()))
}

// tolerance describes how many more member failures the cluster can survive. ofAll is the phrase
// that refers to the members, such as "of them".
func (c *cluster) tolerance(ofAll string) string {
	v := c.bestView()
	readable := c.countReadable()
	writable := c.countWritable()
	what := "Reads and writes"
	spare := min(readable, writable) - v.Quorum
	if readable > writable {
		what = "Writes"
	}
	switch {
	case v.Known == 1 && len(c.fleet.selectNodes((*node).isReplica)) > 0:
		return what + " stop if it fails, because replicas do not vote."
	case v.Known == 1:
		return "There is no other copy of the data."
	case spare <= 0 && min(readable, writable) == v.Known:
		return what + " stop if one " + ofAll + " fails."
	case spare <= 0:
		return what + " stop if one more fails."
	case writable == v.Known:
		return fmt.Sprintf("%s continue if %d %s %s.", what, spare, ofAll, text.Plural(spare, "fails", "fail"))
	}
	return fmt.Sprintf("%s continue if %d more %s.", what, spare, text.Plural(spare, "fails", "fail"))
}
