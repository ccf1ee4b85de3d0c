package replication_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// machines is a running cluster in which each node has its own wall clock.
type machines struct {
	*testing.T
	cluster
	stops map[string]func()
}

func onMachines(t *testing.T, name, ids string, test func(machines)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := machines{t, newCluster(t, ids, setup{jumps: new(atomic.Int64), jumping: ids, boot: "1"}), map[string]func(){}}
			for _, n := range m.cluster {
				n.with.jumps = new(atomic.Int64)
			}
			for id, n := range m.cluster {
				_, m.stops[id] = n.catchUp()
			}
			defer func() {
				for _, stop := range m.stops {
					stop()
				}
			}()
			time.Sleep(5 * time.Second)
			test(m)
		})
	})
}

func (m machines) setClocks(ids string, ahead time.Duration) {
	for _, id := range ids {
		m.cluster[string(id)].with.jumps.Store(int64(ahead))
	}
}

func (m machines) stop(id string) {
	m.spoil(id, refuses)
	m.stops[id]()
	delete(m.stops, id)
}

// restart restarts node a, and sets its clock while it is down. A new boot ID makes that a reboot.
func (m machines) restart(boot string, ahead time.Duration) {
	a := m.cluster["a"]
	m.stops["a"]()
	a.Close()
	time.Sleep(5 * time.Second)
	m.setClocks("a", ahead)
	a.with.boot = boot
	a.start(m.T)
	_, m.stops["a"] = a.catchUp()
}

// wantAgreedWall checks for 20 seconds that no node vouches for another wall time, and that all finally know it.
func (m machines) wantAgreedWall(ahead time.Duration) {
	m.Helper()
	for left := 200; left >= 0; left-- {
		for id := range m.stops {
			_, err := m.cluster[id].ExpiryAfter(0)
			wall, _, isCurrent := m.cluster[id].AgreedWall()
			isUsable := err == nil && isCurrent
			if isUsable && (time.Until(wall)-ahead).Abs() > time.Second || !isUsable && left == 0 {
				m.Fatalf("%s: got a time that is %v ahead, %v, %v; want %v", id, time.Until(wall), isCurrent, err, ahead)
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func TestOneWrongClockNeverMovesTheAgreedWallTime(t *testing.T) {
	for _, right := range []time.Duration{0, time.Hour} {
		for _, wrong := range []time.Duration{right - time.Hour, right + time.Hour} {
			for name, ids := range map[string]string{"pair": "ab", "three": "abc", "one down": "abc", "distant": "abc"} {
				onMachines(t, fmt.Sprint(name, right, wrong), ids, func(m machines) {
					if name == "distant" {
						m.spoil(ids, takes(150*time.Millisecond))
						m.restart("1", 0)
					}
					m.setClocks(ids, right)
					time.Sleep(20 * time.Second)
					if name == "one down" {
						m.stop("c")
					}
					m.setClocks("a", wrong)
					m.wantAgreedWall(right)
					m.restart("1", wrong)
					m.wantAgreedWall(right)
					if name == "three" {
						m.restart("2", 3*wrong-time.Hour)
						m.wantAgreedWall(right)
					}
				})
			}
		}
	}
}

func TestOutdatedWallOffsetIsNotUsed(t *testing.T) {
	onMachines(t, "all clocks are set during a restart", "abc", func(m machines) {
		m.setClocks("bc", time.Hour)
		m.restart("1", time.Hour)
		if wall, _, isCurrent := m.cluster["a"].AgreedWall(); isCurrent && time.Until(wall) < time.Minute {
			m.Error("the saved offset counts as current")
		}
		time.Sleep(15 * time.Second)
		m.wantAgreedWall(time.Hour)
	})
}

func TestCorrectedClockMakesTheTimeKnown(t *testing.T) {
	for _, before := range []time.Duration{0, time.Minute} {
		for _, atBoot := range []time.Duration{-time.Second, time.Second, -24 * time.Hour, 24 * time.Hour} {
			onMachines(t, fmt.Sprint(before, atBoot), "abc", func(m machines) {
				m.setClocks("a", before)
				m.stop("c")
				m.restart("2", atBoot)
				time.Sleep(10 * time.Second)
				if _, known := m.cluster["a"].Replica.ClusterTime(); known {
					m.Fatal("the time is known before the correction")
				}
				m.setClocks("a", 0)
				time.Sleep(10 * time.Second)
				wantCorrectTime(m.T, m.cluster["a"])
			})
		}
	}
}

// No peer confirms the time of these nodes, but values already depend on it.
func TestClustersOfOneAndTwoIgnoreClockStepsAfterAReboot(t *testing.T) {
	for _, ids := range []string{"a", "ab"} {
		onMachines(t, ids, ids, func(m machines) {
			if ids == "ab" {
				m.stop("b")
			}
			m.restart("2", 0)
			for _, step := range []time.Duration{time.Hour, -time.Hour} {
				m.setClocks("a", step)
				time.Sleep(5 * time.Second)
				wantCorrectTime(m.T, m.cluster["a"])
			}
		})
	}
}

func TestTimeThatWasKnownOnceIgnoresClockSteps(t *testing.T) {
	onMachines(t, "the roster grows", "abc", func(m machines) {
		a := m.cluster["a"]
		m.stop("b")
		m.stop("c")
		a.members.rosters("ab")
		m.restart("2", 0)
		time.Sleep(5 * time.Second)
		a.members.rosters("abc")
		m.setClocks("a", time.Hour)
		time.Sleep(5 * time.Second)
		if now, known := a.Replica.ClusterTime(); known || time.Until(now).Abs() > time.Second {
			m.Errorf("got a time that is %v ahead, known %v; want 0s, false", time.Until(now), known)
		}
	})
}
