package web

import (
	"net"
	"net/http"
	"net/netip"
)

// Sender classifies the local user whose process sent a request.
type Sender int

// The kinds of senders.
const (
	// SenderUnknown means that the operating system does not provide the information.
	SenderUnknown Sender = iota
	// SenderPerson is root, the user of this node, or a login account.
	SenderPerson
	// SenderService is a service account, such as that of a proxy.
	SenderService
	// SenderElsewhere means that no local process has the other end of the connection open.
	SenderElsewhere
	// SenderHidden means that the user is not mapped into this process's user namespace. It may be
	// a person or a service.
	SenderHidden
)

// SenderOf returns the sender of a request from a local address. It queries the kernel once per
// connection.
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

// These user ids do not belong to people, according to https://systemd.io/UIDS-GIDS: system users,
// which include those of packaged proxies, the dynamic users of services, and nobody. Directory
// services such as Active Directory assign higher ids to people.
const (
	lastSystemUser   = 999
	firstDynamicUser = 61184
	lastDynamicUser  = 65519
	nobodyUser       = 65534
)

// senderOfUser classifies uid. self is the user of this process.
func senderOfUser(uid, self int) Sender {
	switch {
	case uid == 0, uid == self:
		return SenderPerson
	case uid <= lastSystemUser, firstDynamicUser <= uid && uid <= lastDynamicUser, uid == nobodyUser:
		return SenderService
	}
	return SenderPerson
}
