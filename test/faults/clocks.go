package faults

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/cluster"
)

// clockFaults give one node a wrong clock.
var clockFaults = []fault{
	wrongClock("clock an hour ahead", func(*rand.Rand) time.Duration { return time.Hour }),
	wrongClock("clock an hour behind", func(*rand.Rand) time.Duration { return -time.Hour }),
	wrongClock("small clock offset", func(random *rand.Rand) time.Duration {
		return time.Duration(random.Int64N(int64(800*time.Millisecond))) - 400*time.Millisecond
	}),
	{
		name: "clock that drifts and steps back", clocks: true,
		hold: between(time.Second, 2*time.Second), inject: driftClock,
	},
	{name: "write in the year 2100", clocks: true, hold: between(time.Second, 2*time.Second), inject: writeIn2100},
}

// wrongClock returns a fault that shifts the clock of one node until it is healed.
func wrongClock(name string, draw func(*rand.Rand) time.Duration) fault {
	inject := func(s *testbed, random *rand.Rand) activeFault {
		v := random.IntN(len(s.nodes))
		offset := draw(random)
		s.setClock(v, offset)
		return activeFault{
			what: fmt.Sprintf("the clock of n%d shifted by %v", v, offset),
			heal: func() { s.setClock(v, 0) },
		}
	}
	return fault{name: name, clocks: true, hold: between(time.Second, 2500*time.Millisecond), inject: inject}
}

// driftClock makes a node's clock run at twice its speed and repeatedly step back.
func driftClock(s *testbed, random *rand.Rand) activeFault {
	v := random.IntN(len(s.nodes))
	turns := rand.New(rand.NewPCG(random.Uint64(), 1)) // the round uses random concurrently
	offset := time.Duration(0)
	stop := cluster.Repeat(10*time.Millisecond, func() {
		if offset > time.Duration(200+turns.IntN(600))*time.Millisecond {
			offset = -offset
		}
		s.setClock(v, offset)
		offset += 10 * time.Millisecond
	})
	return activeFault{what: fmt.Sprintf("the clock of n%d drifts", v), heal: func() {
		stop()
		s.setClock(v, 0)
	}}
}

// writeIn2100 sets a node's clock to the year 2100 for a single write. All its later timestamps are
// higher still.
func writeIn2100(s *testbed, random *rand.Rand) activeFault {
	v := random.IntN(len(s.nodes))
	s.setClock(v, time.Until(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)))
	key := fmt.Sprintf("y2100n%d", s.rounds)
	s.uncertain[key] = true // no history contains this write
	if err := s.Node(v).Put(key, "x").Expect(201); err != nil {
		s.t.Fatal(err)
	}
	s.setClock(v, 0)
	return activeFault{what: fmt.Sprintf("n%d was in the year 2100", v), heal: func() {}}
}

// setClock sets the offset of a node's clock, and gives the node time to apply it.
func (s *testbed) setClock(i int, offset time.Duration) {
	path := clockOf(s.Node(i).Data)
	err := os.WriteFile(path+".new", []byte(strconv.FormatInt(int64(offset), 10)), 0o600)
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		s.t.Errorf("set the clock of n%d: %v", i, err)
	}
	time.Sleep(4 * clockPeriod)
}

const (
	// programVariable is the environment variable that makes the test binary run as a node with an
	// adjustable clock.
	programVariable = "SNAKES_TEST_CLOCK"
	// clockPeriod is the interval at which such a node reads its clock offset.
	clockPeriod = 2 * time.Millisecond
)

// clockOf returns the path of the file that holds a node's clock offset in nanoseconds.
func clockOf(data string) string { return data + ".clock" }

// becomeNode runs a node with an adjustable clock. It only supports the flags that package cluster
// passes.
func becomeNode(args []string) error {
	var cfg node.Config
	flags := flag.NewFlagSet("node", flag.ContinueOnError)
	flags.IntVar(&cfg.Port, "port", 0, "")
	flags.StringVar(&cfg.Data, "data", "", "")
	flags.StringVar(&cfg.Cluster, "cluster", "", "")
	flags.StringVar(&cfg.Name, "name", "", "")
	flags.BoolVar(&cfg.Replica, "replica", false, "")
	flags.DurationVar(&cfg.TombstoneAge, "tombstone-age", 0, "")
	flags.Func("checkpoint-size", "", func(string) error {
		cfg.CheckpointBytes = 1 << 20
		return nil
	})
	flags.Func("join", "", func(seed string) error {
		cfg.Join = append(cfg.Join, seed)
		return nil
	})
	if err := flags.Parse(args); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var offset atomic.Int64
	go func() { // runs until the process exits
		for ; ; time.Sleep(clockPeriod) {
			if text, err := os.ReadFile(clockOf(cfg.Data)); err == nil {
				if n, err := strconv.ParseInt(string(text), 10, 64); err == nil {
					offset.Store(n)
				}
			}
		}
	}()
	cfg.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: os.Stderr})
	return node.Serve(ctx, cfg)
}
