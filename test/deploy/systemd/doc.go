// Package systemd tests deploy/systemd. It checks the unit with systemd-analyze, which must be
// installed, and checks the notifications that a node sends to a socket that stands in for
// systemd's. systemd does not have to be running.
package systemd
