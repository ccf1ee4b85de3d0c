package simulation

import (
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// seedName is the host name of the seeds, in the layouts that have one.
const seedName = "seed.test:9000"

// noticeTime is how long the members need at most to notice that a name has moved.
const noticeTime = 8 * time.Second

// layout is how the nodes of a cluster find each other. Its seeds are the first nodes.
type layout struct {
	seeds   int
	hasName bool // the nodes list seedName instead of addresses
	// hasNoSeed leaves the first node without seeds, as in README.
	hasNoSeed bool
}

var (
	noSeed     = layout{seeds: 1, hasNoSeed: true}
	oneSeed    = layout{seeds: 1}
	twoSeeds   = layout{seeds: 2}
	threeSeeds = layout{seeds: 3}
	oneName    = layout{seeds: 1, hasName: true}
	sharedName = layout{seeds: 2, hasName: true}
)

// form starts a cluster whose first member is the only seed of all nodes, and returns the members.
func (w *world) form(members, replicas, size int) []*machine {
	return w.formAs(oneSeed, members, replicas, size, 0)
}

// formAs starts empty nodes within the given time, waits until they are one cluster, and returns the members.
func (w *world) formAs(l layout, members, replicas, size int, within time.Duration) []*machine {
	w.layout = l
	var all []*machine
	for i := range members + replicas {
		all = append(all, &machine{name: nameOf(i), address: addressOf(i), size: size, isReplica: i >= members})
	}
	w.seeds = slices.Clone(all[:l.seeds])
	seeds := w.listSeeds(w.seeds)
	for _, m := range all {
		m.seeds = seeds
	}
	if l.hasNoSeed {
		all[0].seeds = []string{}
	}
	order := slices.Clone(all)
	if within > 0 {
		w.dice.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	}
	for _, m := range order {
		w.add(m)
		time.Sleep(within / time.Duration(len(all)))
	}
	if err := w.await(time.Minute, w.checkHealthy); err != nil {
		w.fail("the cluster does not form: %v\n%s", err, w.describe())
		w.abort()
	}
	first := all[0].process.Load()
	w.history.begin(first.Snapshot())
	if err := w.await(time.Minute, func() error { return w.clients.probe(first) }); err != nil {
		w.fail("the new cluster does not serve: %v", err)
	}
	return all[:members]
}

// listSeeds returns the seeds that lead to the given machines. It moves seedName there if the layout has a name.
func (w *world) listSeeds(machines []*machine) (seeds []string) {
	for _, m := range machines {
		seeds = append(seeds, m.address)
	}
	if !w.layout.hasName {
		return seeds
	}
	w.note("%s leads to %v", seedName, seeds)
	w.net.Point(seedName, seeds...)
	return []string{seedName}
}

// seedOperations returns the operations on seeds that are possible in a layout.
func (l layout) seedOperations() []func(*world, *machine) {
	switch {
	case l.hasNoSeed:
		return []func(*world, *machine){(*world).wipeFirstNode}
	case l == oneName:
		return []func(*world, *machine){(*world).wipeSeeds, (*world).moveSeed, (*world).startSuccessor}
	case l.hasName:
		return []func(*world, *machine){(*world).wipeSeeds, (*world).startSuccessor}
	}
	return []func(*world, *machine){(*world).wipeSeeds, func(w *world, _ *machine) { w.growBehindPartition(w.chance(2)) }}
}

// wipeSeeds replaces a tolerable number of seeds with empty nodes. The members may be late for the only one.
func (w *world) wipeSeeds(*machine) {
	if len(w.seeds) == 1 && w.chance(3) {
		w.wipeSeedBeforeMembers(w.chance(2))
		return
	}
	tolerated := (len(w.seeds[0].view().Rosters[0]) - 1) / 2
	count := min(len(w.seeds), oneOf(w, 1, tolerated, tolerated))
	keepsName := w.chance(2)
	w.wipeSeedsFor(count, oneOf(w, tick, 3*time.Second, time.Minute), keepsName, w.layout.hasName && keepsName && w.chance(2))
}

// wipeSeedsFor loses the first seeds, starts empty nodes in their place after a pause, and waits until those have joined.
func (w *world) wipeSeedsFor(count int, pause time.Duration, keepsName, isElsewhere bool) {
	for _, old := range w.seeds[:count] {
		w.destroy(old, false)
	}
	w.sleep(pause)
	for i := range count {
		w.replaceSeed(i, keepsName, isElsewhere)
	}
	w.listSeeds(w.seeds)
	w.requireJoin(w.seeds[:count]...)
}

// replaceSeed starts an empty node with the flags of a seed.
func (w *world) replaceSeed(i int, keepsName, isElsewhere bool) *machine {
	old := w.seeds[i]
	w.seeds[i] = &machine{seeds: old.seeds, size: old.size}
	if keepsName {
		w.seeds[i].name = old.name
	}
	if !isElsewhere {
		w.seeds[i].address = old.address
	}
	return w.add(w.seeds[i])
}

// requireJoin waits until empty nodes have joined the cluster. None may bootstrap before that.
func (w *world) requireJoin(machines ...*machine) {
	w.require("the empty seeds to join", func() bool {
		return !slices.ContainsFunc(machines, func(m *machine) bool {
			if w.isStray(m.view().Cluster) {
				w.fail("second cluster: %s has bootstrapped", m.name)
			}
			return m.view().Cluster == ""
		})
	})
}

// wipeSeedBeforeMembers lets the only seed bootstrap, and possibly create a database, before any member reaches it.
func (w *world) wipeSeedBeforeMembers(createsDatabase bool) {
	w.destroy(w.seeds[0], false)
	w.sleep(tick)
	w.seeds[0].size = 0 // it would not bootstrap otherwise
	seed := w.replaceSeed(0, false, false)
	w.net.Split(seed.address)
	w.require("the bootstrap", func() bool { return seed.isMember() && seed.view().Synced })
	if createsDatabase {
		seed.process.Load().writeLocally(replication.HeadPrefix + "1")
	}
	w.net.Reconnect(seed.address)
	w.require("the unused seed to join", func() bool { return seed.view().Cluster == w.clusterID() })
}

// moveSeed moves the name of the only seed to a new machine with the old node name, which must wait until the old one
// has stopped.
func (w *world) moveSeed(*machine) {
	old := w.seeds[0]
	w.listSeeds([]*machine{{address: addressOf(len(*w.machines.Load()))}})
	w.sleep(noticeTime)
	seed := w.replaceSeed(0, true, true)
	w.sleep(10 * time.Second)
	if seed.view().Cluster != "" {
		w.fail("impatient seed: %s has a cluster while %s is running", seed.name, old.name)
	}
	w.destroy(old, w.chance(2))
	w.requireJoin(seed)
}

func (w *world) startSuccessor(*machine) {
	w.startSuccessorAfter(oneOf(w, 0, noticeTime), w.chance(2), w.chance(3))
}

// startSuccessorAfter moves seedName to a second cluster with the same name, which must stay separate, and then
// removes that cluster again. An old seed may be down meanwhile, and all members may have restarted since the move.
func (w *world) startSuccessorAfter(pause time.Duration, isSeedDown, isRestarted bool) {
	var successors []*machine
	for i := range 3 {
		index := len(*w.machines.Load()) + i
		successors = append(successors, &machine{address: addressOf(index), seeds: []string{seedName}, isSuccessor: true})
	}
	w.listSeeds(successors[:len(w.seeds)])
	if isRestarted {
		for _, m := range w.present() {
			w.crash(m, tick)
		}
		w.sleep(time.Second)
	}
	if isSeedDown {
		w.crash(w.seeds[0], pause+20*time.Second)
	}
	w.sleep(pause)
	for _, m := range successors {
		w.add(m)
	}
	for range 15 * time.Second / tick {
		w.sleep(tick)
		for _, m := range successors {
			if m.view().Cluster == w.clusterID() {
				w.fail("absorbed cluster: %s has joined the old one", m.name)
			}
		}
	}
	for _, m := range successors {
		w.destroy(m, false)
	}
	w.listSeeds(w.seeds)
}

func (w *world) wipeFirstNode(*machine) {
	w.wipeFirstNodeWith(firstNodeLoss{w.chance(2), w.chance(2), w.chance(2), w.chance(2)})
}

// firstNodeLoss describes how a node without seeds returns with an empty disk.
type firstNodeLoss struct{ hasEarlyReplica, isRestarted, hasLateReplica, hasNewName bool }

// wipeFirstNodeWith lets the node without seeds bootstrap a second cluster, which probeStrayClusters tests. An operator
// finally restarts it with a seed. Its replicas know no other node, so it must keep running until they have followed it.
func (w *world) wipeFirstNodeWith(loss firstNodeLoss) {
	w.destroy(w.seeds[0], false)
	w.sleep(tick)
	member := w.present()[slices.IndexFunc(w.present(), (*machine).isMember)]
	old := w.present()
	if loss.hasEarlyReplica {
		for _, m := range old {
			w.net.Split(m.address)
		}
	}
	first := w.replaceSeed(0, !loss.hasNewName, false)
	addReplica := func() *machine { return w.add(&machine{seeds: []string{first.address}, isReplica: true}) }
	if loss.hasEarlyReplica {
		replica := addReplica()
		w.require("the replica", func() bool { return replica.view().Synced })
		for _, m := range old {
			w.net.Reconnect(m.address)
		}
	} else if first.view().Suspension == nil {
		w.fail("second cluster: %s starts to serve, although the members can reach it", first.name)
	}
	w.require("the first contact", first.isReached.Load)
	if loss.isRestarted {
		w.crash(first, tick)
	}
	if loss.hasLateReplica {
		addReplica()
	}
	w.sleep(5 * time.Second)
	w.note("%s restarts with a seed", first.name)
	first.crash()
	w.sleep(tick)
	first.seeds = []string{member.address}
	w.start(first)
	w.require("the first node and its replicas to join", func() bool {
		return !slices.ContainsFunc(w.present(), func(m *machine) bool { return m.view().Cluster != w.clusterID() })
	})
}

// growBehindPartition starts two nodes that cannot reach the members at first. Only one of them may list the members.
func (w *world) growBehindPartition(isListedByBoth bool) {
	first := len(*w.machines.Load())
	own := []string{addressOf(first), addressOf(first + 1)}
	all := slices.Clone(own)
	for _, m := range w.present() {
		all = append(all, m.address)
	}
	added := []*machine{{seeds: all}, {seeds: own}}
	if isListedByBoth {
		added[1].seeds = all
	}
	for _, m := range added {
		w.add(m)
	}
	w.net.Split(own...)
	w.sleep(20 * time.Second)
	for _, m := range added {
		if m.view().Cluster != "" {
			w.fail("second cluster: %s has bootstrapped beside silent seeds", m.name)
		}
		w.net.Reconnect(m.address)
	}
	w.requireJoin(added...)
}

// seedScript runs an operation on the seeds of a cluster with clients.
func seedScript(t *testing.T, l layout, members int, operation func(w *world)) {
	script(t, func(w *world) {
		w.formAs(l, members, 0, 0, 0)
		w.clients.start()
		operation(w)
	})
}

func TestWipedSeedRejoins(t *testing.T) {
	for _, pause := range []time.Duration{tick, time.Minute} {
		t.Run("after "+pause.String(), func(t *testing.T) {
			seedScript(t, oneSeed, 3, func(w *world) { w.wipeSeedsFor(1, pause, true, false) })
		})
	}
}

func TestNewNodesWaitForSilentSeeds(t *testing.T) {
	seedScript(t, oneSeed, 3, func(w *world) { w.growBehindPartition(true) })
}

func TestNewNodesWaitForSilentSeedsOfOthers(t *testing.T) {
	seedScript(t, oneSeed, 3, func(w *world) {
		w.growBehindPartition(false)
		w.growBehindPartition(false)
	})
}

func TestTwoWipedSeedsRejoin(t *testing.T) {
	seedScript(t, twoSeeds, 5, func(w *world) { w.wipeSeedsFor(2, tick, false, false) })
}

func TestSeedWithItsOwnDatabaseRejoins(t *testing.T) {
	seedScript(t, oneSeed, 3, func(w *world) { w.wipeSeedBeforeMembers(true) })
}

func TestSeedWithANewNameReturnsAtItsAddress(t *testing.T) {
	seedScript(t, oneName, 3, func(w *world) { w.wipeSeedsFor(1, tick, false, false) })
}

func TestTwoSeedsWithTheirOldNamesReturnElsewhere(t *testing.T) {
	seedScript(t, sharedName, 5, func(w *world) { w.wipeSeedsFor(2, time.Minute, true, true) })
}

func TestMovedSeedJoinsOnceTheOldOneIsDown(t *testing.T) {
	seedScript(t, oneName, 3, func(w *world) { w.moveSeed(nil) })
}

func TestSuccessorStaysSeparate(t *testing.T) {
	seedScript(t, oneName, 3, func(w *world) { w.startSuccessorAfter(noticeTime, false, false) })
}

func TestSuccessorStaysSeparateAfterRestarts(t *testing.T) {
	seedScript(t, oneName, 3, func(w *world) { w.startSuccessorAfter(noticeTime, false, true) })
}

func TestSuccessorStaysSeparateFromAClusterOfOne(t *testing.T) {
	seedScript(t, oneName, 1, func(w *world) {
		w.sleep(noticeTime)
		w.startSuccessorAfter(noticeTime, false, true)
	})
}

func TestSuccessorStaysSeparateWhileASeedIsDown(t *testing.T) {
	for _, l := range []layout{oneName, sharedName} {
		seedScript(t, l, 3, func(w *world) { w.startSuccessorAfter(noticeTime, true, false) })
	}
}

func TestWipedFirstNodeNeverServes(t *testing.T) {
	seedScript(t, noSeed, 3, func(w *world) { w.wipeFirstNodeWith(firstNodeLoss{}) })
}

func TestWipedFirstNodeWithANewNameNeverServes(t *testing.T) {
	seedScript(t, noSeed, 3, func(w *world) { w.wipeFirstNodeWith(firstNodeLoss{hasNewName: true}) })
}

func TestSuspensionHoldsAfterARestart(t *testing.T) {
	seedScript(t, noSeed, 3, func(w *world) { w.wipeFirstNodeWith(firstNodeLoss{isRestarted: true}) })
}

func TestSuspensionCoversAnEarlierReplica(t *testing.T) {
	seedScript(t, noSeed, 3, func(w *world) { w.wipeFirstNodeWith(firstNodeLoss{hasEarlyReplica: true}) })
}

func TestSuspensionCoversALaterReplica(t *testing.T) {
	seedScript(t, noSeed, 3, func(w *world) { w.wipeFirstNodeWith(firstNodeLoss{hasLateReplica: true}) })
}
