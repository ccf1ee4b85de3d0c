//go:build !unix

package tuning

func disableCoreDumps() {} // this platform has no SIGABRT
