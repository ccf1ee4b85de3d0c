// Package addresses parses and classifies the addresses, seeds and names in the configuration of a node.
//
// It resolves no host names and sends nothing, so that validating a configuration needs no network.
package addresses
