package node

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/api"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/replication"
)

// Defaults of [Config].
const (
	DefaultPort         = 9000
	DefaultData         = "data"
	DefaultCluster      = "snakes"
	DefaultMaxValue     = 1 << 20
	DefaultDrainTimeout = 10 * time.Second
	DefaultTombstoneAge = replication.DefaultTombstoneAge
	// DefaultCheckpointBytes is that of package disk.
	DefaultCheckpointBytes = disk.DefaultCheckpointBytes
)

// minForgetAfter is the least [Config].ForgetAfter. A machine that crashed may take this long to
// return.
const minForgetAfter = time.Minute

// loopback is the default of [Config].Bind without a secret.
const loopback = "127.0.0.1"

// Config configures a node. It is passed by value.
type Config struct {
	// Port is the TCP and UDP port, from 0 to 65535. 0 means any free port.
	Port int
	// Bind is the address to listen on: an IP address, with or without brackets, or "localhost".
	// Empty means 127.0.0.1, or all addresses if SecretFile is set. Any other than a loopback
	// address requires SecretFile or Insecure.
	Bind string
	// Advertise is the address at which other nodes reach this one, HOST or HOST:PORT. HOST is an
	// IP address, a name, or a network interface of this machine. Empty means the address in Bind.
	// If the node listens on all addresses, it finds out which of them others reach, again and
	// again, see package advertise.
	Advertise string
	// Data is the data directory. Empty means DefaultData.
	Data string
	// Join has the seeds: HOST, HOST:PORT, http://HOST:PORT or [IPv6]:PORT. Each element may have
	// several, separated by commas. The default port is DefaultPort. "mdns" stands for the nodes of
	// the cluster on the same network, see package nearby.
	Join []string
	// Name is the name of the node for people, 1 to 253 of [a-z0-9.-]. If it is longer than 63, a
	// hash replaces its middle. Empty means HOST-PORT, with six digits of the node id if another
	// node had that name before.
	Name string
	// Cluster is the name of the cluster, 1 to 63 of [a-z0-9-]. Empty means DefaultCluster.
	Cluster string
	// SecretFile is the path of the file with the secret that all nodes of the cluster share, or
	// with several secrets during a rotation, see package secret. Empty means that there is none.
	// Every program on the network can then read the traffic between nodes and act as a node.
	SecretFile string
	// TokenFile is the path of the file with the tokens of clients, which decide what a client may
	// do, see package token. It requires SecretFile, since a client could otherwise act as a node.
	// Empty means that clients need no token. Only clients on this machine may then change the
	// cluster or back it up.
	TokenFile string
	// TLSCert and TLSKey are the paths of a certificate and its key, in PEM. If they are set,
	// clients must use TLS, on the same port. They require SecretFile, since nodes only use TLS
	// with a secret. Empty means that clients use plain HTTP.
	TLSCert, TLSKey string
	// AllowOrigins has the web sites whose pages may use keys from a browser (CORS), such as
	// https://app.example.com. Each element may have several, separated by commas. "*" means all
	// sites, and requires TokenFile. Empty means none.
	AllowOrigins []string
	// Reload makes the node read SecretFile, TokenFile and the certificate again whenever it
	// receives a signal. Without a signal, the node does so within seconds after a file has
	// changed. If a file cannot be read, or has none of the present secrets while other nodes need
	// one, the node logs that and keeps what it has. The channel should have a buffer of one. nil
	// means never.
	Reload <-chan os.Signal
	// Notify, if not nil, sends messages to the supervisor of this process in the format of
	// sd_notify(3):
	//
	//   - "READY=1" once the node listens and has looked for other members, even if it found none;
	//   - "STATUS=" and a line for people, whenever the line changes;
	//   - "RELOADING=1", followed by "READY=1", at each Reload;
	//   - "STOPPING=1";
	//   - "WATCHDOG=1", see Watchdog.
	//
	// Several goroutines may call it at the same time. It should not block.
	Notify func(state string) error
	// Watchdog is the time within which Notify receives the next "WATCHDOG=1", as long as the
	// journal and the membership make progress. 0 means never.
	Watchdog time.Duration
	// Insecure allows the node to listen on the network without any protection.
	Insecure bool
	// OpenToClients confirms that every client on the network may read and write keys without a
	// token. It only changes what the node reports about that.
	OpenToClients bool
	// MaxValue is the size in bytes of the largest value that clients may put, at most 64 MiB. 0
	// means DefaultMaxValue.
	MaxValue int64
	// AnyKeys lets clients of this node put values under every key that a URL path can contain.
	// Otherwise keys consist of letters and digits. Every node serves the keys that exist.
	AnyKeys bool
	// PlainKeys has clients that speak the Redis protocol use keys of letters and digits only, like
	// those that speak HTTP without AnyKeys. Otherwise they may use any bytes.
	PlainKeys bool
	// SyncLimit is how many bytes of keys and values this node fetches per second while it catches
	// up. 0 means no limit. A lower limit disturbs clients less, but catching up takes longer.
	// Large values are not slowed below 64 KiB per second.
	SyncLimit int64
	// CacheBytes is that of disk.Config. 0 means a sixteenth of the memory that this process may
	// use.
	CacheBytes int64
	// WaitAfterLeave makes Serve wait for the end of its context once the node has left the
	// cluster. It is for supervisors that restart every process that exits.
	WaitAfterLeave bool
	// NoRejoin keeps a node that has left its cluster from joining again when Serve is called
	// later, for instance at the next boot. To make it join again as a new node, create a file
	// named "rejoin" in Data, which may be empty. The node removes it.
	NoRejoin bool
	// ForgetAfter is how long a member may be failed before the others forget it automatically, see
	// membership.Config. It is at least a minute. 0 means never.
	ForgetAfter time.Duration
	// ConflictAge is how long conflicting values are kept that this node has found. 0 means 30
	// days.
	ConflictAge time.Duration
	// TombstoneAge is how long this node keeps a tombstone after every node is known to have it. 0
	// means DefaultTombstoneAge. A write that was delayed for longer than this may restore a
	// deleted key.
	TombstoneAge time.Duration
	// CheckpointBytes is how much journal is written between two checkpoints, at least
	// disk.MinCheckpointBytes. 0 means DefaultCheckpointBytes. See disk.Config.
	CheckpointBytes int64
	// DrainTimeout is how long Run may take to end. 0 means DefaultDrainTimeout. Two seconds of it,
	// or half if that is less, are reserved for informing the other members; the rest is for
	// present requests. A value below 0.6 s only shortens the wait for requests.
	DrainTimeout time.Duration
	// Now returns the wall clock time. It stamps writes and is compared with the clocks of other
	// members. nil means time.Now. It must be safe for concurrent use.
	Now func() time.Time
	// Version is the release that the node reports, at most 32 bytes.
	Version string
	// Logger receives all logs. nil means none.
	Logger hclog.Logger
	// LogDropped returns how many lines of the log were dropped, for the metrics. nil means none.
	LogDropped func() uint64
	// Output receives a few lines once the node listens: its address, and what to do next. nil
	// means none.
	Output io.Writer
}

// hasSecret reports whether a secret protects the traffic between nodes.
func (c Config) hasSecret() bool { return c.SecretFile != "" }

// isOpenToClients reports whether every client on the network can read and write keys.
func (c Config) isOpenToClients() bool { return !isLoopback(c.Bind) && c.TokenFile == "" }

// isExposed reports whether every program on the network can act as a node.
func (c Config) isExposed() bool { return !isLoopback(c.Bind) && !c.hasSecret() }

// ErrFile is wrapped by the [UsageError] of a file that may yet come: with secrets or tokens, and
// missing, unreadable or empty, or with a certificate or its key. The same Config may work later.
var ErrFile = errors.New("a configuration file is not usable yet")

// UsageError says what is wrong with a [Config].
type UsageError struct {
	// Problems are sentences, or command lines to run.
	Problems []string

	causes []error // for errors.Is and errors.As; may be empty
}

// Error implements error.
func (e *UsageError) Error() string { return strings.Join(e.Problems, "\n") }

// Unwrap returns the causes, if a file is the problem.
func (e *UsageError) Unwrap() []error { return e.causes }

var (
	namePattern    = regexp.MustCompile(`^[a-z0-9.-]{1,253}$`)
	clusterPattern = regexp.MustCompile(`^[a-z0-9-]{1,63}$`)
)

// Validate returns a [*UsageError] with all problems of c, or nil. It neither changes c nor uses
// the network.
func (c Config) Validate() error {
	c = c.withDefaults()
	var problems []string
	addIf := func(isInvalid bool, format string, args ...any) {
		if isInvalid {
			problems = append(problems, fmt.Sprintf(format, args...))
		}
	}
	addIf(c.Port < 0 || c.Port > 65535, "port %d must be between 0 and 65535", c.Port)
	addIf(c.Name != "" && !namePattern.MatchString(c.Name), "name %q must be 1 to 253 characters from a-z, 0-9, dot and dash", c.Name)
	addIf(!clusterPattern.MatchString(c.Cluster), "cluster name %q must be 1 to 63 characters from a-z, 0-9 and dash", c.Cluster)
	addIf(c.MaxValue < 1 || c.MaxValue > backup.MaxValue, "maximum value size of %d bytes must be between 1 byte and %d MiB", c.MaxValue, backup.MaxValue>>20)
	addIf(c.TokenFile != "" && !c.hasSecret(),
		"--token-file requires --secret-file: nodes need no token, so without a secret any client could pose as a node")
	addIf((c.TLSCert == "") != (c.TLSKey == ""), "--tls-cert and --tls-key must be used together")
	addIf(c.TLSCert != "" && c.TLSKey != "" && !c.hasSecret(),
		"--tls-cert requires --secret-file: without a secret, other nodes connect to the same port without TLS")
	origins, err := api.ParseOrigins(c.AllowOrigins)
	addIf(err != nil, "--allow-origin: %v", err)
	addIf(err == nil && origins.All() && c.TokenFile == "",
		"--allow-origin '*' requires --token-file: without tokens, any web page opened by a user who can reach this node could read and change all keys")
	addIf(c.SyncLimit < 0, "sync limit of %d bytes per second is negative", c.SyncLimit)
	addIf(c.CacheBytes < 0, "cache size of %d bytes is negative", c.CacheBytes)
	addIf(c.ConflictAge < 0, "conflict age %v is negative", c.ConflictAge)
	addIf(c.ForgetAfter != 0 && c.ForgetAfter < minForgetAfter,
		"--forget-after %v is too short, because a member may still be restarting; use %v or more, such as 24h", c.ForgetAfter, minForgetAfter)
	addIf(c.TombstoneAge < 0, "tombstone age %v is negative", c.TombstoneAge)
	addIf(c.CheckpointBytes < disk.MinCheckpointBytes, "checkpoint size of %d bytes is less than 1 MiB", c.CheckpointBytes)
	addIf(c.Watchdog < 0 || c.Watchdog > 0 && c.Notify == nil, "watchdog interval %v is negative, or there is no supervisor to notify", c.Watchdog)
	addIf(c.DrainTimeout < 0, "drain timeout %v is negative", c.DrainTimeout)
	addIf(len(c.Version) > 32, "version %q is longer than 32 bytes", c.Version)
	if problems = append(problems, c.addressProblems()...); problems == nil {
		return nil
	}
	return &UsageError{Problems: problems}
}

// addressProblems returns the problems of the addresses of c.
func (c Config) addressProblems() (problems []string) {
	addProblem := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	if _, err := netip.ParseAddr(c.Bind); err != nil && !strings.EqualFold(c.Bind, "localhost") {
		hint := ""
		if at, err := netip.ParseAddrPort(c.Bind); err == nil {
			hint = fmt.Sprintf("; to use that port: --bind %s --port %d", at.Addr(), at.Port())
		}
		addProblem("bind address %q is not an IP address%s", c.Bind, hint)
	}
	if c.Advertise != "" {
		address, err := parseAddress(c.Advertise, DefaultPort)
		host, _, _ := net.SplitHostPort(address)
		if ip, ipErr := netip.ParseAddr(host); err != nil {
			addProblem("advertised address %v", err)
		} else if ipErr == nil && ip.IsUnspecified() {
			addProblem("advertised address %s is a wildcard address; advertise a specific address or a host name", host)
		}
	}
	seeds, err := c.parseSeeds()
	if err != nil {
		addProblem("%v", err)
	}
	if problems != nil {
		return problems // the remaining checks need valid addresses
	}
	for _, seed := range seeds {
		if problem := c.seedProblem(seed); problem != "" {
			return []string{problem}
		}
	}
	if host := advertisedHost(c); c.joinsNearby() && isLoopback(host) {
		addProblem("mdns discovers nodes on other machines, which cannot reach this node at %s; add --bind 0.0.0.0%s", host, c.protectionFlag())
	}
	if c.isExposed() && !c.Insecure {
		addProblem("%s", c.suggestProtection())
	}
	return problems
}

// seedProblem returns why this node and the seed certainly cannot reach each other, or "".
func (c Config) seedProblem(seed string) string {
	seedHost, _, _ := net.SplitHostPort(seed)
	bind, bindErr := netip.ParseAddr(c.Bind)
	ip, ipErr := netip.ParseAddr(seedHost)
	bothFamilies := bind.Is6() && bind.IsUnspecified()
	if bindErr == nil && ipErr == nil && bind.Unmap().Is4() != ip.Unmap().Is4() && !bothFamilies {
		family, other := "IPv4", loopback
		if ip.Unmap().Is6() {
			family, other = "IPv6", "::1"
		}
		switch {
		case ip.Unmap().IsLoopback():
		case family == "IPv4":
			other = "0.0.0.0" + c.protectionFlag()
		default:
			other = "::" + c.protectionFlag()
		}
		return fmt.Sprintf("seed %s is %s, which a node listening on %s cannot reach; use --bind %s", seed, family, c.Bind, other)
	}
	if host := advertisedHost(c); isLoopback(host) && isRemote(seedHost) {
		return fmt.Sprintf("other machines cannot reach this node at %s, but %s is on another machine; add --bind or --advertise with a reachable address", host, seed)
	}
	return ""
}

// protectionFlag returns the flag that allows this node to listen on the network, to follow --bind.
func (c Config) protectionFlag() string {
	switch {
	case c.hasSecret():
		return " --secret-file " + c.SecretFile
	case c.Insecure:
		return " --insecure"
	}
	return " --secret-file FILE"
}

// suggestProtection returns the command lines to use instead of listening without protection.
func (c Config) suggestProtection() string {
	return fmt.Sprintf(`listening on %s without protection would let anyone on the network read and write all data
  for this machine only:            snakes -p %d
  with a secret for all nodes:      snakes secret secret.txt
                                    snakes -p %d --bind %s --secret-file secret.txt
  for a network that you trust:     snakes -p %d --bind %s --insecure`, c.Bind, c.Port, c.Port, c.Bind, c.Port, c.Bind)
}

// defaultBind returns the default of Bind.
func (c Config) defaultBind() string {
	if c.hasSecret() {
		return "::"
	}
	return loopback
}

// listenAddress returns Bind and Port for the transport.
func (c Config) listenAddress() string {
	host := c.Bind
	if host == "::" {
		host = "" // all addresses, also on machines without IPv6
	}
	return net.JoinHostPort(host, strconv.Itoa(c.Port))
}

func (c Config) withDefaults() Config {
	c.Bind = cmp.Or(c.Bind, c.defaultBind())
	if ip, err := netip.ParseAddr(trimBrackets(c.Bind)); err == nil {
		c.Bind = ip.String()
	}
	c.Data = cmp.Or(c.Data, DefaultData)
	c.Cluster = cmp.Or(c.Cluster, DefaultCluster)
	c.MaxValue = cmp.Or(c.MaxValue, DefaultMaxValue)
	if c.CacheBytes == 0 {
		c.CacheBytes = processBudget().cacheBytes
	}
	c.TombstoneAge = cmp.Or(c.TombstoneAge, DefaultTombstoneAge)
	c.CheckpointBytes = cmp.Or(c.CheckpointBytes, DefaultCheckpointBytes)
	c.DrainTimeout = cmp.Or(c.DrainTimeout, DefaultDrainTimeout)
	c.Logger = cmp.Or(c.Logger, hclog.NewNullLogger())
	c.Output = cmp.Or(c.Output, io.Discard)
	if c.LogDropped == nil {
		c.LogDropped = func() uint64 { return 0 }
	}
	return c
}

// mdns is the seed that stands for all nodes on the same network.
const mdns = "mdns"

// joinsNearby reports whether Join contains mdns.
func (c Config) joinsNearby() bool {
	return slices.ContainsFunc(strings.FieldsFunc(strings.Join(c.Join, ","), func(r rune) bool { return r == ',' || r == ' ' }), isMDNS)
}

func isMDNS(seed string) bool { return strings.EqualFold(seed, mdns) }

// parseSeeds returns the seeds in Join as HOST:PORT, without mdns.
func (c Config) parseSeeds() ([]string, error) {
	var seeds []string
	var errs []error
	for _, element := range c.Join {
		for part := range strings.SplitSeq(element, ",") {
			part = strings.TrimSpace(part)
			if isMDNS(part) {
				continue
			}
			seed, err := parseAddress(part, DefaultPort)
			if err != nil {
				errs = append(errs, fmt.Errorf("--join %w", err))
				continue
			}
			seeds = append(seeds, seed)
		}
	}
	return seeds, errors.Join(errs...)
}

// parseAddress parses an address as people write it and returns HOST:PORT.
func parseAddress(text string, defaultPort int) (string, error) {
	invalid := fmt.Errorf("%q is not HOST, HOST:PORT, http://HOST:PORT or [IPv6]:PORT", text)
	address := text
	if scheme, rest, found := strings.Cut(text, "://"); found {
		u, err := url.Parse(text)
		if scheme != "http" && scheme != "https" || err != nil || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
			return "", invalid
		}
		address = strings.TrimSuffix(rest, "/")
	}
	if ip, err := netip.ParseAddr(trimBrackets(address)); err == nil {
		return net.JoinHostPort(ip.String(), strconv.Itoa(defaultPort)), nil
	}
	if port, err := strconv.ParseUint(address, 10, 16); err == nil {
		return "", fmt.Errorf("%d is a port without a host; for this machine, use 127.0.0.1:%d", port, port)
	}
	if !strings.Contains(address, ":") {
		address = net.JoinHostPort(address, strconv.Itoa(defaultPort))
	}
	host, port, err := net.SplitHostPort(address)
	n, portErr := strconv.ParseUint(port, 10, 16)
	if err != nil || portErr != nil || n == 0 || !hostPattern.MatchString(host) {
		return "", invalid
	}
	return net.JoinHostPort(host, port), nil
}

func trimBrackets(host string) string {
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		return host[1 : len(host)-1]
	}
	return host
}

var hostPattern = regexp.MustCompile(`^[0-9A-Za-z.:%_-]{1,249}$`)

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback() || strings.EqualFold(host, "localhost")
}

// isRemote reports whether host is certainly not on this machine. It returns false for names.
func isRemote(host string) bool {
	ip, err := netip.ParseAddr(host)
	if err != nil || ip.Unmap().IsLoopback() || ip.IsUnspecified() {
		return false
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}
	for _, a := range own {
		if network, ok := a.(*net.IPNet); ok {
			if addr, ok := netip.AddrFromSlice(network.IP); ok && addr.Unmap() == ip.Unmap() {
				return false
			}
		}
	}
	return true
}

// advertisedHost returns the host at which others reach the node, or "" if that is only known once
// the node listens.
func advertisedHost(c Config) string {
	if c.Advertise != "" {
		address, _ := parseAddress(c.Advertise, DefaultPort)
		host, _, _ := net.SplitHostPort(address)
		return host
	}
	if ip, err := netip.ParseAddr(c.Bind); err == nil && ip.IsUnspecified() {
		return ""
	}
	return c.Bind
}

var invalidInName = regexp.MustCompile(`[^a-z0-9.-]+`)

// shortenName returns name if it has at most 63 characters. Otherwise it returns its beginning and
// its end with eight digits of its hash between them. Full names of pods in Kubernetes have up to
// 253 characters, and those of one set differ only at the end.
func shortenName(name string) string {
	if len(name) <= 63 {
		return name
	}
	hash := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s-%x-%s", strings.TrimRight(name[:38], ".-"), hash[:4], strings.TrimLeft(name[len(name)-15:], ".-"))
}

// nodeName returns the shortened Name, or HOST-PORT.
func (c Config) nodeName(port uint16) string {
	if c.Name != "" {
		return shortenName(c.Name)
	}
	host, _ := os.Hostname() // empty after an error
	host = invalidInName.ReplaceAllString(strings.ToLower(cmp.Or(host, "node")), "-")
	return fmt.Sprintf("%.57s-%d", host, port)
}
