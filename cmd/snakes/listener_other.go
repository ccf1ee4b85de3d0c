//go:build !linux

package main

import (
	"errors"
	"net"
)

func checkListener(net.Conn, string) error {
	return errors.New("the owner of the server cannot be checked on this system")
}
