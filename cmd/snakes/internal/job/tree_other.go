//go:build !linux

package job

func newTree() (runner, error) { return nil, nil }
