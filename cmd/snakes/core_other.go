//go:build !unix

package main

func disableCoreDumps() {} // this platform has no SIGABRT
