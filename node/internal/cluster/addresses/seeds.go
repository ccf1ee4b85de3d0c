package addresses

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/text"
)

// mdns is the special seed that discovers the nodes on the local network.
const mdns = "mdns"

// HasMDNS reports whether join contains mdns.
func HasMDNS(join []string) bool {
	isSeparator := func(r rune) bool { return r == ',' || r == ' ' }
	seeds := strings.FieldsFunc(strings.Join(join, ","), isSeparator)
	return slices.ContainsFunc(seeds, isMDNS)
}

func isMDNS(seed string) bool { return strings.EqualFold(seed, mdns) }

// ParseSeeds returns the valid seeds in join, whose elements may be comma-separated lists. A seed is HOST:PORT, or
// the name of SRV records with its prefix. The result omits mdns, and the error lists the invalid seeds.
func ParseSeeds(join []string, defaultPort int) ([]string, error) {
	var seeds []string
	var errs []error
	for _, element := range join {
		for part := range strings.SplitSeq(element, ",") {
			part = strings.TrimSpace(part)
			if isMDNS(part) {
				continue
			}
			seed, err := parseSeed(part, defaultPort)
			if err != nil {
				errs = append(errs, fmt.Errorf("--join %w", err))
				continue
			}
			seeds = append(seeds, seed)
		}
	}
	return seeds, errors.Join(errs...)
}

// parseSeed accepts the forms of Parse, and dnssrv+NAME.
func parseSeed(seed string, defaultPort int) (string, error) {
	prefix, name, hasPrefix := strings.Cut(seed, "+")
	shown := text.HidePassword(seed)
	switch {
	case !hasPrefix:
		return Parse(seed, defaultPort)
	case !strings.EqualFold(prefix+"+", membership.SRVPrefix):
		return "", fmt.Errorf("%q has an unknown prefix; use HOST:PORT, or dnssrv+NAME for SRV records", shown)
	case !hostPattern.MatchString(name) || net.ParseIP(name) != nil:
		return "", fmt.Errorf("%q needs a DNS name after the prefix, as in dnssrv+snakes.service.consul", shown)
	case strings.Contains(name, ":"):
		return "", fmt.Errorf("%q must not have a port, because the SRV records name the ports", shown)
	}
	return membership.SRVPrefix + name, nil
}
