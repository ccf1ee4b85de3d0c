// Package health groups what a node reports about itself: its status, metrics, events and crashes.
//
// It may import the groups frontend, database and service.
package health
