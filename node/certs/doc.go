// Package certs loads and issues the TLS certificates of a node.
//
// This package is not a public API and may change in any release.
package certs
