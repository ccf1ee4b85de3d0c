// Package wire defines the JSON types for errors, batch results and locks, and the default content type.
// Nodes encode the types, and package client decodes them and presents them to applications as
// other types.
package wire
