package pubsub

import (
	"slices"
	"strings"
)

// sentinelEvents are the events of Redis Sentinel, without their leading + or -.
var sentinelEvents = strings.Fields(`config-update-from convert-to-slave dup-sentinel elected-leader
	failover-detected failover-end failover-end-for-timeout failover-state-reconf-slaves
	failover-state-select-slave failover-state-send-slaveof-noone fix-slave-config monitor new-epoch odown
	promoted-slave reboot redirect-to-master replica replica-reconf-done reset-master role-change sdown
	selected-slave sentinel set slave slave-reconf-done slave-reconf-inprog slave-reconf-sent switch-master
	tilt try-failover vote-for-leader`)

// IsSentinelEvent reports whether name is a channel on which Redis Sentinel publishes, or a pattern
// that matches only such channels. Clients cannot publish on them. Other names that start with + or
// -, such as phone numbers, are ordinary channels.
func IsSentinelEvent(name string) bool {
	for _, sign := range []string{"+", "-", "[-+]", "[+-]"} {
		if event, found := strings.CutPrefix(name, sign); found {
			return slices.Contains(sentinelEvents, event)
		}
	}
	return name == "switch-master" // node-redis subscribes to this misspelled event
}
