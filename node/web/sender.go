package web

import (
	"net"
	"net/http"
	"net/netip"
)

// Sender is the kind of user that runs the program that sent a request from this machine.
type Sender int

const (
	// SenderUnknown: the operating system does not say.
	SenderUnknown Sender = iota
	// SenderPerson: root, the user of this node, or a person's account.
	SenderPerson
	// SenderService: the account of a service, such as a proxy.
	SenderService
	// SenderElsewhere: no socket of this machine belongs to the connection.
	SenderElsewhere
	// SenderHidden: the kernel hides the user, because this process runs in a user namespace
	// without that user. It may be a person or a service.
	SenderHidden
)

// SenderOf returns the sender of r, whose address is one of this machine. It asks the kernel once
// for each connection.
func SenderOf(r *http.Request) Sender {
	c, _ := r.Context().Value(connStateKey{}).(*connState)
	if c == nil {
		return findSender(r)
	}
	c.findSenderOnce.Do(func() { c.sender = findSender(r) })
	return c.sender
}

func findSender(r *http.Request) Sender {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	if local == nil || err != nil {
		return SenderUnknown
	}
	return findSocketUser(remote, local.AddrPort())
}

// User ids that are not for people, by https://systemd.io/UIDS-GIDS: system users, which packages
// create for proxies, too; dynamic users of services; and nobody. Directories such as Active
// Directory give people ids above these.
const (
	lastSystemUser                    = 999
	firstDynamicUser, lastDynamicUser = 61184, 65519
	nobodyUser                        = 65534
)

// senderOfUser returns the kind of the user uid. self is the user of this process.
func senderOfUser(uid, self int) Sender {
	switch {
	case uid == 0, uid == self:
		return SenderPerson
	case uid <= lastSystemUser, firstDynamicUser <= uid && uid <= lastDynamicUser, uid == nobodyUser:
		return SenderService
	}
	return SenderPerson
}
