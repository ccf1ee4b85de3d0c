// Package wire defines the JSON types for errors and batch results. Nodes encode them, and package
// client decodes them and presents them to applications as other types.
package wire
