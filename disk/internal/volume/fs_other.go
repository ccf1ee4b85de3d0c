//go:build !linux

package volume

import "os"

const keepAccessTime = 0

type dataFile struct{ *os.File }

// findVolumeSync returns nil, so that files are synced one by one.
func findVolumeSync(string) func(*os.File) error { return nil }

// checkLogWrites returns nil, because no other system is known to need it.
func checkLogWrites(*os.File) error { return nil }
