package addresses

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"regexp"
	"strings"
)

var invalidInName = regexp.MustCompile(`[^a-z0-9.-]+`)

// ShortenName limits name to 63 characters by replacing its middle with eight digits of its hash.
// It keeps the end because the fully qualified names of Kubernetes pods, which have up to 253
// characters, may differ only there.
func ShortenName(name string) string {
	if len(name) <= 63 {
		return name
	}
	hash := sha256.Sum256([]byte(name))
	head := strings.TrimRight(name[:38], ".-")
	tail := strings.TrimLeft(name[len(name)-15:], ".-")
	return fmt.Sprintf("%s-%x-%s", head, hash[:4], tail)
}

// NodeName returns the shortened name, or HOST-PORT if name is empty.
func NodeName(name string, port uint16) string {
	if name != "" {
		return ShortenName(name)
	}
	host, _ := os.Hostname() // empty after an error
	host = invalidInName.ReplaceAllString(strings.ToLower(cmp.Or(host, "node")), "-")
	return fmt.Sprintf("%.57s-%d", host, port)
}
