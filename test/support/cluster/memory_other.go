//go:build !linux

package cluster

import "errors"

func newMemoryGroup(string, int64) (string, error) {
	return "", errors.New("control groups, which only Linux has")
}

func inControlGroup(_ string, line []string) []string { return line }

func removeControlGroup(string) error { return nil }

func countMemoryKills(string) (int, error) { return 0, nil }
