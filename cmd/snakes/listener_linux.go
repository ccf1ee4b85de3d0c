package main

import (
	"errors"
	"fmt"
	"net"
	"os/user"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/node/osinfo"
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
	own, server := conn.LocalAddr().(*net.TCPAddr), conn.RemoteAddr().(*net.TCPAddr)
	found := ""
	err := osinfo.VisitSockets(func(s osinfo.Socket) bool {
		ip := s.Local.Addr()
		isAtServer := int(s.Local.Port()) == server.Port && (ip.IsUnspecified() || server.IP.Equal(ip.AsSlice()))
		// The other end of conn counts too, because its listener may be closed by now.
		if isAtServer && (s.Remote.Port() == 0 || int(s.Remote.Port()) == own.Port) {
			found = strconv.Itoa(s.UID)
		}
		return found == "" || found == owner
	})
	switch {
	case err != nil:
		return err
	case found != "" && found != owner:
		return fmt.Errorf("the server belongs to user %s, but the node's user is %s", found, owner)
	case found == "" || !server.IP.IsLoopback() && !server.IP.Equal(own.IP):
		return errors.New("the server is not a process of this machine")
	}
	return nil
}
