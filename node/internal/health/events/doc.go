// Package events keeps a node's recent events in memory so that clients can query them.
//
// This package is not a public API and may change in any release.
//
// An event is a line that a component of the node logs at level info or above, such as a member
// changing state, a finished catch-up, a repair or a failed disk. All events come from the log,
// so the two always agree. A [Log] holds the last [MaxEvents] events regardless of the logger's
// level, and is lost when the process exits.
//
// The components decide which occurrences to log. Package api sends the events to clients.
//
// Fields that could reveal details of the machine appear only in the log, not in events. These are
// "file", "path", "directory", "stack" and "seeds", as well as disk errors, which contain paths.
//
//	log := events.New()
//	log.Add("membership", hclog.Warn, "member changed state", []any{"node", "b", "state", "failed"})
//	...
//	kept, changed := log.After(0)
package events
