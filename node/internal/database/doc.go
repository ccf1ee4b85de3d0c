// Package database groups the transactions of the numbered databases, and the formats of their
// collections and records. Package router describes the layers.
//
// It may import the group frontend.
package database
