// Package machine runs tests on temporary copies of this machine. A copy has the same programs and
// settings but its own network and processes, and changes made inside it have no effect outside.
// The package requires Linux, root and a kernel with overlayfs.
//
// This package is not a public API and may change in any release.
//
// [Boot] starts systemd on a copy, where the test can then run commands:
//
//	m := machine.Boot(t, map[string]string{"/srv/dist": dist})
//	m.Run("dpkg -i /srv/dist/snakes.deb && systemctl is-active snakes")
//
// Booting takes a second. A test can put several machines on one network; see [Connect].
//
// [Enter] runs the test itself on a copy, without systemd:
//
//	if !machine.Enter(t, map[string]string{"/srv/dist": dist}) {
//		return // on this machine: the test has run on the copy
//	}
//	// on the copy: users, /etc, port 53, ...
package machine
