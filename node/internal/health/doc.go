// Package health groups what a node reports about itself: its status, metrics, log, events and crashes,
// its advice to the operator, and the messages to its supervisor.
//
// It may import the groups frontend, database and service.
package health
