// Package joincheck decides whether a node may enter a cluster with its tokens and its data. Package membership
// calls the checks, and keeps the node outside while one fails.
//
//   - [Tokens] compares the tokens of a new node with those of the members.
//   - [Merge] finds the data that a single node would lose by merging into another cluster.
//   - [Usage] tracks whether any client has written to the node.
//   - [CheckDuplicate] rejects a data directory that was found to be a copy.
//   - [Explain] adds advice to the errors with which the membership rejects the data.
//
// Each error says what the operator can do. No check deletes or archives data.
package joincheck
