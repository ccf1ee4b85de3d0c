package benchcmd

import (
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/load"
)

// Config has the flags of 'snakes bench', whose help describes them.
type Config struct {
	Options
	// Workloads has put, get or mix for each run, in order. Each lasts for Duration.
	Workloads []string
	Duration  time.Duration
	// Prefix starts the test keys. They are deleted at the end unless Keep is set.
	Prefix string
	Keep   bool

	// Token and RootCAs are those of the client, for the connections of package load.
	Token   string
	RootCAs *x509.CertPool
	// Timeout limits a request. Zero means no limit.
	Timeout time.Duration
}

// Options are the options that the report repeats.
type Options struct {
	Servers     []string `json:"servers"`
	Connections int      `json:"connections"`
	Size        int64    `json:"size"`
	Keys        int      `json:"keys"`
	Fresh       bool     `json:"fresh"`
	Rate        float64  `json:"rate"`        // 0: unlimited
	ReadLevel   string   `json:"read_level"`  // empty: the default
	WriteLevel  string   `json:"write_level"` // empty: the default
}

// Validate returns an error that names the first invalid flag.
func (c Config) Validate() error {
	if len(c.Workloads) == 0 {
		return errors.New("--workload must not be empty")
	}
	for _, name := range c.Workloads {
		if _, known := workloads[name]; !known {
			return fmt.Errorf("--workload %q must be put, get or mix", name)
		}
	}
	for _, flag := range []struct {
		name         string
		value, limit int64
	}{
		{"connections", int64(c.Connections), load.MaxConnections},
		{"keys", int64(c.Keys), maxKeys},
		{"size", c.Size, maxSize},
	} {
		if flag.value < 1 || flag.value > flag.limit {
			return fmt.Errorf("--%s %d must be between 1 and %d", flag.name, flag.value, flag.limit)
		}
	}
	switch {
	case c.Duration < 100*time.Millisecond:
		return fmt.Errorf("--duration %v must be at least 100ms", c.Duration)
	case c.Rate < 0:
		return fmt.Errorf("--rate %v must not be negative", c.Rate)
	}
	return nil
}
