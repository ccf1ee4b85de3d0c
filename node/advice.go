package node

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/addresses"
	"github.com/protocol7/snakes/node/internal/health/advice"
	"github.com/protocol7/snakes/node/text"
)

// printBanner prints the warnings about the configuration, and then the banner.
func (n *Node) printBanner() {
	n.warnOfRedisFiles()
	n.printWarnings()
	banner := advice.Banner{
		Version:         n.cfg.Version,
		Name:            n.Name(),
		Cluster:         n.cfg.Cluster,
		Directory:       n.directory(),
		Address:         n.endpoint.address,
		Certificate:     n.credentials.Certificate(),
		HasTokens:       n.cfg.hasTokens(),
		IsReplica:       n.cfg.Replica,
		SharedFlags:     n.sharedFlags(),
		NeedsSecretFile: n.cfg.usesPassword() && n.cfg.SecretFile == "",
	}
	if !n.membership.IsListening() {
		banner.Wait = advice.DescribeWait(n.membership.Snapshot(), n.cfg.Join)
	}
	banner.Print(n.cfg.Output)
}

// warnOfRedisFiles suggests importing the files of a Redis server that this node has replaced. It stops once the node
// has keys, because a second import would bring back deleted keys and finished jobs.
func (n *Node) warnOfRedisFiles() {
	if n.store.Len() > 0 || n.store.TombstoneCount() > 0 {
		return
	}
	if path := advice.FindRedisFile(n.cfg.Data); path != "" {
		n.cfg.Logger.Warn("found data of Redis, which this node does not load; import it once and remove it",
			"command", n.formatCommand("import "+text.Quote(path), n.endpoint.address))
	}
}

// directory returns the data directory, as an absolute path if possible.
func (n *Node) directory() string {
	if path, err := filepath.Abs(n.cfg.Data); err == nil {
		return path
	}
	return n.cfg.Data
}

// formatCommand returns a command line for the node at address, which is assumed to use TLS if this node does.
func (n *Node) formatCommand(command, address string) string {
	return "snakes " + command + " --server " + text.Quote(client.ServerURL(address, n.credentials.HasTLS()))
}

// printWarnings warns of unauthenticated network access, and of settings that have no effect.
func (n *Node) printWarnings() {
	if n.settings.Own.BootstrapExpectIgnored {
		n.logger.Warn("--bootstrap-expect has no effect without --join, so this node bootstraps a new cluster " +
			"whenever its data directory is empty; add --join with the addresses of all members")
	}
	if n.cfg.isExposed() {
		fmt.Fprintf(n.cfg.Output,
			"WARNING: --insecure: any client that can connect to %s can read and write all keys.\n", n.endpoint.address)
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

// newAdvisor returns the component that warns of problems in the setup of this node.
func (n *Node) newAdvisor() *advice.Advisor {
	return &advice.Advisor{
		Name:     addresses.ShortenName(n.cfg.Name),
		Address:  n.Address,
		Settings: n.settings,
		Status:   n.status,
	}
}
