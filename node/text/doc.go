// Package text formats the parts of messages that the node and the CLI share: counts, lists,
// durations, addresses without passwords, and the arguments of suggested shell commands.
//
// This package is not a public API and may change in any release.
package text
