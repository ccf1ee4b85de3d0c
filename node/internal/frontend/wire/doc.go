// Package wire defines the JSON types for errors, batch results and locks, and the default content type.
// Nodes encode the types, and package client decodes them and presents them to applications as
// other types. The package also has what both must agree on when a node stops, and the
// conventions that the HTTP server shares with the protocol between nodes.
package wire
