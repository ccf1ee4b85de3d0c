// Package advertise determines the address at which other nodes reach this one.
//
// This package is not a public API and may change in any release.
//
// A machine has several addresses, and they can appear, disappear and change while a node runs. The
// network may come up after the node, DHCP may assign a new address, or Docker may add a network.
// The address therefore cannot be determined just once. A node queries a [Finder] at startup, and
// again whenever the Finder detects a change or other nodes cannot reach this one.
//
// # Address selection
//
// A configured address, host name or interface takes precedence. For an interface, its address is
// used.
//
// Otherwise the node advertises the source address that this machine would use to reach most of the
// other nodes. Nodes on the same machine are considered only if there are no others. If all nodes
// are on this machine, the address stays unchanged; on the very first start it is the address of
// the interface with the default route.
//
// The result is never a loopback address while there are nodes on other machines. If there is no
// route to any of them, this node keeps the address that they last knew.
//
// Looking up a route sends no packets. Behind NAT, other nodes see an address that this package
// cannot discover, so the address must be configured.
package advertise
