// Package volume creates file systems for nodes under test, so that tests can fill a node's disk,
// make it slow or fail, or cut its power.
//
// This package is not a public API and may change in any release.
//
// Volume.Cut documents which data survives a power cut. The package requires Linux, root, loop
// devices and the file system's mkfs. If one of these is missing, tests are skipped with the
// reason. On other operating systems the package is empty.
//
//	func TestMain(m *testing.M) {
//		volume.PrivateMounts()
//		os.Exit(m.Run())
//	}
//
//	v := volume.New(t, volume.Kind{Type: "ext4", Mount: "errors=remount-ro"}, 64<<20)
//	...
//	err := v.Cut() // then the test kills the node's process
//	err = v.Restore()
package volume
