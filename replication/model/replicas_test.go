package model

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/replication"
)

const (
	// replicaMachines run replicas in a program that has any. The other three run members.
	replicaMachines = "def"
	// replicaTimeout is how long a replica is gone before it is removed. It is less than minAge, because
	// no guarantee may depend on it.
	replicaTimeout = 40 * time.Second
	// warmUp is the time in which the replicas join before the first step.
	warmUp = 15 * time.Second
	// longestPause limits a pause of a machine.
	longestPause = 8 * time.Second
)

// fleet is the mix of ordinary programs with replicas.
var fleet = mix{
	of: map[event]int{
		put: 12, remove: 8, lend: 8, change: 8, get: 14, cut: 5, isolate: 4, crash: 6, stop: 2, pause: 4, wipe: 3, copied: 2,
		restore: 2, skew: 2, unreadable: 2,
	},
	replicas: true, members: 3, keys: 4, pace: 1200 * time.Millisecond, pauses: 12, pause: 60 * time.Second,
}

// fleetDeleting is a mix in which replicas are removed and return, while tombstones are collected.
var fleetDeleting = mix{
	of:       map[event]int{put: 8, remove: 8, get: 6, isolate: 5, crash: 4, pause: 1},
	replicas: true, members: 3, keys: 3, pace: 800 * time.Millisecond, pauses: 8, pause: 250 * time.Second,
}

// fleetRacing is a linearizable mix with clients on members and replicas.
var fleetRacing = mix{
	of:       map[event]int{put: 12, remove: 4, add: 14, take: 4, change: 6, get: 12, skew: 3, isolate: 3, crash: 1, pause: 2},
	replicas: true, members: 3, keys: 1, pace: 120 * time.Millisecond, pauses: 16, pause: 3 * time.Second, linear: true,
}

// fleetExpiring and fleetSetting are expiring and setting with replicas.
var (
	fleetExpiring = withReplicas(expiring)
	fleetSetting  = withReplicas(setting)
)

func withReplicas(m mix) mix {
	m.replicas = true
	m.of = maps.Clone(m.of)
	m.of[pause] = 1
	return m
}

// replicaMutants each let a replica matter more, or less, than it may.
var replicaMutants = map[string]mutant{
	"replica stands in for a member that is down": {mix: &fleet, config: func(_ *process, cfg *replication.Config) {
		cfg.Members = changedView{cfg.Members, replaceDownMembers}
	}},
	"tombstones do not wait for a replica": {mix: &fleetDeleting, keepsReplicas: true, config: func(_ *process, cfg *replication.Config) {
		cfg.Members = changedView{cfg.Members, func(v *replication.View) {
			v.Members = slices.Clone(v.Members)
			for i := range v.Members {
				v.Members[i].Vacant = v.Members[i].Replica
			}
		}}
	}},
	"removed replica returns with its data": {mix: &fleetDeleting, keepsRemovedData: true},
}

func init() {
	maps.Copy(mutants, replicaMutants)
	mixes = append(mixes, &fleet, &fleetDeleting, &fleetRacing, &fleetExpiring, &fleetSetting)
}

// replaceDownMembers puts live replicas into the seats of the members that are not live.
func replaceDownMembers(v *replication.View) {
	if len(v.Rosters) == 0 {
		return
	}
	seats := slices.Clone(v.Rosters[0])
	for _, spare := range v.Members {
		down := slices.IndexFunc(seats, func(id string) bool {
			m, _ := v.Member(id)
			return !m.Live
		})
		if down >= 0 && spare.Replica && spare.Live && spare.ID != v.Self {
			seats[down] = spare.ID
		}
	}
	slices.Sort(seats)
	v.Rosters = [][]string{seats}
}

// isReplica reports whether a machine runs replicas.
func (w *world) isReplica(machine string) bool {
	return w.hasReplicas && strings.Contains(replicaMachines, machine)
}

// startReplicas starts the replicas and gives them time to catch up.
func (w *world) startReplicas() {
	for _, name := range replicaMachines {
		w.do(step{what: join, a: strings.IndexRune(machines, name)})
	}
	time.Sleep(warmUp)
}

// nextDeparted returns a change that removes a replica that has been gone for replicaTimeout.
func (m *membership) nextDeparted(r roster.Roster) (roster.Change, bool) {
	for _, node := range m.View().Members {
		isGone := time.Since(m.about(node.ID).heard) > replicaTimeout && time.Since(m.started) > replicaTimeout
		if m.p.w.isReplica(node.Name) && isGone && !r.HasRemoved(node.ID) && !m.p.w.mutant.keepsReplicas {
			return roster.Change{Remove: node.ID}, true
		}
	}
	return roster.Change{}, false
}

// pause holds the messages from and to a machine for a while, as the socket buffers of a frozen process do.
// Its timers continue, because simulated time cannot stop for one machine.
func (w *world) pause(m *machine) {
	m.resumes.Store(int64(uptime() + w.upTo(longestPause)))
}

// awaitResume waits until a machine is no longer paused.
func (m *machine) awaitResume(ctx context.Context) error {
	if left := time.Duration(m.resumes.Load()) - uptime(); left > 0 {
		return sleep(ctx, left)
	}
	return nil
}

func (m *machine) isPaused() bool { return time.Duration(m.resumes.Load()) > uptime() }

// A replica is partitioned with a value, the key is deleted, and the replica returns after the members have
// removed it and purged the tombstone.
func TestReturningReplicaResurrectsNothing(t *testing.T) {
	const replica = 3
	story := program{members: 3, replicas: true, seed: 1}
	for range 3 { // the network loses some requests
		story.steps = append(story.steps, step{after: 5 * time.Second, what: put, a: replica, key: "k", level: replication.LevelAll})
	}
	story.steps[0].after = settling // each lost request delays the replica's join by more than warmUp
	story.steps = append(story.steps, step{after: 10 * time.Second, what: isolate, a: replica})
	for range 3 {
		story.steps = append(story.steps, step{after: 5 * time.Second, what: remove, key: "k", level: replication.LevelQuorum})
	}
	story.steps = append(story.steps, step{after: 8 * minAge, what: isolate, perhaps: true})
	for range 5 {
		story.steps = append(story.steps, step{after: 5 * time.Second, what: get, a: replica, key: "k", level: replication.LevelQuorum})
	}
	inBubble := bubble(t, func(p program) outcome { return run(p, mutant{}) })
	if out := inBubble(story); out.err != nil || out.stats["removed replicas"] == 0 {
		t.Errorf("got %v and %v, want a removed replica and no violation", out.err, out.stats)
	}
}
