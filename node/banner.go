package node

import (
	"context"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/addresses"
	"github.com/protocol7/snakes/node/internal/frontend/credentials"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
)

// directory returns the data directory, as an absolute path if possible.
func (n *Node) directory() string {
	if path, err := filepath.Abs(n.cfg.Data); err == nil {
		return path
	}
	return n.cfg.Data
}

// printBanner prints where the node listens and what to do next. Its commands can be pasted as they
// are, except for the TOKEN placeholder: a real token must not appear in a log.
func (n *Node) printBanner() {
	n.warnOfRedisFiles()
	n.printWarnings()
	host, port, _ := net.SplitHostPort(n.address) // always valid
	next, _ := strconv.Atoi(port)
	curlOptions := ""
	redisOptions := ""
	if n.credentials.HasTLS() {
		host, curlOptions = n.credentials.Certificate().CurlAdvice(host)
		redisOptions = "--tls " + curlOptions // redis-cli has the same --cacert option
	}
	if n.cfg.hasTokens() {
		curlOptions += `-H "Authorization: Bearer TOKEN" `
		redisOptions += "-a TOKEN "
	}
	url := client.ServerURL(net.JoinHostPort(host, port), n.credentials.HasTLS())
	wait := n.describeWait()
	example := text.Quote(url + "/foo")
	switch {
	case wait == "":
	case n.cfg.Replica:
		wait += "\n"
	default:
		wait += "; until then only ?w=1 and ?r=1 are served\n"
		example = fmt.Sprintf(`"%s/foo?w=1"`, url)
	}
	nextNode := fmt.Sprintf("snakes -p %d -d data%[1]d%s --join %s", next+1, n.sharedFlags(), text.Quote(n.address))
	if n.cfg.usesPassword() && n.cfg.SecretFile == "" {
		nextNode = "first restart this node with --secret-file"
	}
	fmt.Fprintf(n.cfg.Output, `snakes %s: node %s of cluster %s
  data       %s
%s  try        curl %s-X PUT -d "some value" %s
  redis      redis-cli %s-h %s -p %s
  web UI     %s/-/ui/
  members    %s/-/members
  next node  %s
`, n.cfg.Version, n.Name(), n.cfg.Cluster, n.directory(), wait, curlOptions, example,
		redisOptions, host, port, url, url, nextNode)
}

// printWarnings warns of unauthenticated network access, and of settings that have no effect.
func (n *Node) printWarnings() {
	if n.settings.Own.BootstrapExpectIgnored {
		n.logger.Warn("--bootstrap-expect has no effect without --join, so this node bootstraps a new cluster " +
			"whenever its data directory is empty; add --join with the addresses of all members")
	}
	if n.cfg.isExposed() {
		fmt.Fprintf(n.cfg.Output,
			"WARNING: --insecure: any client that can connect to %s can read and write all keys.\n", n.address)
	} else if n.cfg.Insecure && !addresses.IsLoopback(n.cfg.Bind) {
		fmt.Fprintln(n.cfg.Output, "NOTE: --insecure has no effect, because this node has a secret or a password.")
	} else if n.cfg.Insecure {
		fmt.Fprintf(n.cfg.Output,
			"NOTE: --insecure has no effect: this node listens on %s, which only this machine can reach. "+
				"Add --bind 0.0.0.0 to listen on the network.\n", n.cfg.Bind)
	}
	if n.cfg.Password != "" && !n.cfg.usesPassword() {
		fmt.Fprintln(n.cfg.Output, "NOTE: SNAKES_PASSWORD has no effect, because this node has a token file.")
	}
}

// warnOfRedisFiles suggests importing the files of a Redis server that this node has replaced. It stops once the node
// has keys, because a second import would bring back deleted keys and finished jobs.
func (n *Node) warnOfRedisFiles() {
	if n.store.Len() > 0 || n.store.TombstoneCount() > 0 {
		return
	}
	// In a container, the data directory is usually one level below the root of the volume.
	for _, dir := range []string{n.cfg.Data, filepath.Join(n.cfg.Data, "..")} {
		// An append-only file is newer than the snapshot. The import explains how to replay it.
		for _, name := range []string{"appendonlydir", "appendonly.aof", "dump.rdb"} {
			path := filepath.Join(dir, name)
			if fileExists(path) && !fileExists(filepath.Join(dir, verdict.ImportMarker)) {
				n.cfg.Logger.Warn("found data of Redis, which this node does not load; import it once and remove it",
					"command", n.formatCommand("import "+text.Quote(path), n.address))
				return
			}
		}
	}
}

// sharedFlags returns the flags of this node that an additional node also needs.
func (n *Node) sharedFlags() (flags string) {
	c := n.cfg
	addIf := func(isNeeded bool, flag string) {
		if isNeeded {
			flags += " " + flag
		}
	}
	addIf(c.Bind != c.defaultBind(), "--bind "+c.Bind)
	addIf(c.SecretFile != "", "--secret-file "+text.Quote(c.SecretFile))
	addIf(c.TokenFile != "", "--token-file "+text.Quote(c.TokenFile))
	addIf(c.TLSCert != "", "--tls-cert "+text.Quote(c.TLSCert)+" --tls-key "+text.Quote(c.TLSKey))
	addIf(c.TLSCAKey != "", "--tls-ca-key "+text.Quote(c.TLSCAKey))
	addIf(len(c.TLSSANs) > 0, "--tls-san "+text.Quote(strings.Join(c.extraHosts(), ",")))
	addIf(c.isExposed(), "--insecure")
	addIf(c.OpenToClients, "--open-to-clients")
	addIf(c.Replica, "--replica")
	addIf(c.Cluster != DefaultCluster, "--cluster "+c.Cluster)
	for _, flag := range slices.Sorted(maps.Keys(n.settings.Own.Flags)) {
		flags += " " + flag + " " + text.Quote(n.settings.Own.Flags[flag])
	}
	return flags
}

// describeWait returns the banner line that lists the members that the node is waiting for before
// it can serve requests at the default consistency level. It returns "" if the node is not waiting.
func (n *Node) describeWait() string {
	switch missing := n.missingQuorum(); {
	case n.membership.Snapshot().Joined() && missing == nil, n.membership.IsListening():
		return ""
	case missing != nil:
		return fmt.Sprintf("  waits for  %s, because reads and writes need %d of %d members",
			strings.Join(missing.Receipt.Missing, ", "), missing.Need, missing.Known)
	case len(n.cfg.Join) > 0:
		return "  joining    " + strings.Join(n.cfg.Join, ",")
	}
	return "  joining    previously known members"
}

// missingQuorum returns an error that lists the missing members if too few are live for a quorum.
// It returns nil if there is a quorum or the node has not joined a cluster.
func (n *Node) missingQuorum() *replication.QuorumError {
	s := n.membership.Snapshot()
	e := &replication.QuorumError{Need: replication.Majority(s.Known()), Known: s.Known()}
	for _, m := range s.Members {
		switch {
		case !m.Counted:
		case m.Live:
			e.Alive++
		default:
			e.Receipt.Missing = append(e.Receipt.Missing, fmt.Sprintf("%s at %s", m.Name, m.Address))
		}
	}
	slices.Sort(e.Receipt.Missing)
	if !s.Joined() || e.Alive >= e.Need {
		return nil
	}
	return e
}

const (
	adviceInterval = time.Second // between checks
	// minAdviceChecks is the number of consecutive checks that must produce the same advice before
	// it is logged. This avoids warnings while members that start together find each other.
	minAdviceChecks = 3
	// minTwoMembersChecks is minAdviceChecks for twoMembersAdvice. It leaves the time to start a third node by hand.
	minTwoMembersChecks = 60

	twoMembersAdvice = "this cluster has only two members, so reads and writes fail if either one stops; " +
		"add a third member to tolerate one failure"
)

// logAdvice logs warnings about common setup problems until ctx is done.
func (n *Node) logAdvice(ctx context.Context) {
	logged := ""
	last := ""
	checks := 0
	isClockLogged := false
	for sleep.For(ctx, adviceInterval) == nil {
		if !isClockLogged && n.reliesOnOwnClock() {
			n.logger.Info("this machine's clock is not synchronised: " + verdict.ClockRisk)
			isClockLogged = true
		}
		advice := n.currentAdvice()
		checks++
		if advice != last {
			last = advice
			checks = 1
		}
		if checks < minAdviceChecks || advice == twoMembersAdvice && checks < minTwoMembersChecks || advice == logged {
			continue
		}
		logged = advice
		if advice != "" {
			n.logger.Warn(advice)
		}
	}
}

// currentAdvice returns the most important warning about the cluster's setup, or "".
func (n *Node) currentAdvice() string {
	if err := n.checkReplicaMemory(); err != nil {
		return err.Error()
	}
	if missing := n.missingQuorum(); missing != nil {
		return fmt.Sprintf("reads and writes need %d of %d members; waiting for %s",
			missing.Need, missing.Known, strings.Join(missing.Receipt.Missing, ", "))
	}
	for _, link := range n.links.Problems() {
		if link.Back == client.CauseSilent || link.Back == client.CauseRefused || link.Back == client.CauseNoRoute {
			return membership.UnreachableError(link.Name, n.Address()).Error()
		}
	}
	s := n.membership.Snapshot()
	for _, m := range s.Members {
		if m.ID != n.id && m.Live && m.Name == addresses.ShortenName(n.cfg.Name) {
			return fmt.Sprintf("the node at %s is also named %s; restart one of the two with a different --name",
				m.Address, m.Name)
		}
	}
	if n.settings.HasCertificateMismatch() {
		return "the TLS certificate is not valid for this node's address " + n.Address() + "; " +
			"replace the certificate, or pass a name that it covers to --advertise"
	}
	if n.settings.CountOtherTokenFiles() > 0 {
		return "other nodes have different tokens; " + credentials.AlignTokens
	}
	if s.Joined() && s.Known() == 2 {
		return twoMembersAdvice
	}
	return n.settings.TrustAdvice()
}

// formatCommand returns a command line for the node at address, which is assumed to use TLS if this node does.
func (n *Node) formatCommand(command, address string) string {
	return "snakes " + command + " --server " + text.Quote(client.ServerURL(address, n.credentials.HasTLS()))
}
