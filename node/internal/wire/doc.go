// Package wire defines the JSON types for errors and batch results, and the default content type.
// Nodes encode the types, and package client decodes them and presents them to applications as
// other types.
package wire
