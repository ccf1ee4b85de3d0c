package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os/user"
	"strconv"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// checkListener returns an error unless the server of conn runs on this machine as the node's user. That is the
// owner of the node's token file, or the user of the package if root shares the file with a group.
func checkListener(conn net.Conn, tokenFile string) error {
	var file unix.Stat_t
	if err := unix.Stat(tokenFile, &file); err != nil {
		return err
	}
	owner := strconv.Itoa(int(file.Uid))
	if packaged, err := user.Lookup("snakes"); err == nil && file.Uid == 0 && file.Mode&unix.S_IRGRP != 0 {
		owner = packaged.Uid
	}
	sockets, err := listSockets()
	if err != nil {
		return err
	}
	own, server := conn.LocalAddr().(*net.TCPAddr), conn.RemoteAddr().(*net.TCPAddr)
	isFound := false
	for _, s := range sockets {
		isAtServer := int(s.LocalPort) == server.Port && (s.LocalAddr.IsUnspecified() || s.LocalAddr.Equal(server.IP))
		// The other end of conn counts too, because its listener may be closed by now. It has no inode, and no
		// reliable owner, until it is accepted.
		if !isAtServer || s.Inode == 0 || s.RemPort != 0 && int(s.RemPort) != own.Port {
			continue
		}
		if strconv.FormatUint(s.UID, 10) != owner {
			return fmt.Errorf("the server belongs to user %d, but the node's user is %s", s.UID, owner)
		}
		isFound = true
	}
	if !isFound || !server.IP.IsLoopback() && !server.IP.Equal(own.IP) {
		return errors.New("the server is not a process of this machine")
	}
	return nil
}

// listSockets returns the TCP sockets of this network namespace.
func listSockets() (procfs.NetTCP, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 The replacement, netlink, needs a kernel module and another dependency.
	v4, err := proc.NetTCP()
	//lint:ignore SA1019 See above.
	v6, v6Err := proc.NetTCP6()
	if !errors.Is(v6Err, fs.ErrNotExist) { // IPv6 may be disabled
		err = errors.Join(err, v6Err)
	}
	return append(v4, v6...), err
}
