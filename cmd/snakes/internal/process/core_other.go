//go:build !unix

package process

func disableCoreDumps() {} // this platform has no SIGABRT
