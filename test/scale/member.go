package scale

import (
	"fmt"
	"io/fs"
	"sync"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
)

// member is one member of a crowd. It has no keys, so that it is synced from the start.
type member struct {
	*membertest.Node

	looked *membership.Snapshot // at the last recordWronged
	met    map[string]bool      // ids of all members that it has ever seen live
}

// crowd is a set of members on one network.
type crowd struct {
	net      *membertest.Network
	members  []*member
	counting bool            // they report that they are synced, so that they count
	living   map[string]bool // by id
	wronged  map[string]bool // ids of live members that others have considered dead
}

func newCrowd(counting bool) *crowd {
	return &crowd{
		net:      membertest.NewNetwork(),
		counting: counting,
		living:   make(map[string]bool),
		wronged:  make(map[string]bool),
	}
}

// add starts another member, which joins the first one.
func (c *crowd) add() error {
	name := fmt.Sprintf("n%d", len(c.members))
	config := membership.Config{Name: name, Cluster: "crowd", Version: "test", Storage: memory{}}
	if len(c.members) > 0 {
		config.Seeds = []string{c.members[0].Config.Address}
	}
	n, err := c.net.Start(config, c.counting || len(c.members) == 0)
	if err != nil {
		return err
	}
	c.members = append(c.members, &member{Node: n, met: make(map[string]bool)})
	c.living[n.Config.ID] = true
	return nil
}

// memory is a membership.Storage for members that are never restarted.
type memory struct{}

// LoadState implements membership.Storage.
func (memory) LoadState(string) ([]byte, error) { return nil, fs.ErrNotExist }

// SaveState implements membership.Storage.
func (memory) SaveState(string, []byte) error { return nil }

// RemoveState implements membership.Storage.
func (memory) RemoveState(string) error { return nil }

// close stops all members.
func (c *crowd) close() {
	var all sync.WaitGroup
	for _, m := range c.members {
		all.Go(m.Kill)
	}
	all.Wait()
}

// countSeeing returns how many members see want members alive, learners included, and how many see
// want members that count.
func (c *crowd) countSeeing(want int) (seen, counted int) {
	for _, m := range c.members {
		s := m.Snapshot()
		live := 0
		counts := 0
		for _, other := range s.Members {
			if other.Live {
				live++
			}
			if other.Live && other.State == membership.Alive {
				counts++
			}
		}
		if live == want {
			seen++
		}
		if counts == want && s.Known() == want {
			counted++
		}
	}
	return seen, counted
}

// countWithout returns how many members do not consider the member with this id live.
func (c *crowd) countWithout(id string) int {
	count := 0
	for _, m := range c.members {
		if other, _ := m.Snapshot().Member(id); !other.Live {
			count++
		}
	}
	return count
}

// recordWronged records the live members that another member has seen and now considers dead.
func (c *crowd) recordWronged() {
	for _, m := range c.members {
		s := m.Snapshot()
		if s == m.looked {
			continue
		}
		m.looked = s
		for _, other := range s.Members {
			if other.Live {
				m.met[other.ID] = true
			} else if m.met[other.ID] && c.living[other.ID] {
				c.wronged[other.ID] = true
			}
		}
	}
}
