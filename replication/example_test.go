package replication_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// A cluster of one, whose only other member has died.
func ExampleNew() {
	members := newMembers("a", "ab")
	members.live("b", false)
	c, err := replication.New(replication.Config{
		Store: new(storetest.Memory), State: new(states), Members: members, Peers: new(peers),
		Clock: version.NewClock(nil, version.Timestamp{}), Origin: 7,
	})
	if err != nil {
		panic(err)
	}
	defer c.Close()

	receipt, err := c.Put(context.Background(), "foo", []byte("bar"), "text/plain", replication.LevelOne)
	fmt.Println(receipt.Acks, "of", receipt.N, err)

	_, err = c.Put(context.Background(), "foo", []byte("baz"), "text/plain", replication.LevelQuorum)
	if missed, ok := errors.AsType[*replication.QuorumError](err); ok {
		fmt.Println("need", missed.Need, "alive", missed.Alive, "written:", missed.Written)
	}

	record, _, err := c.Get(context.Background(), "foo", replication.LevelOne)
	fmt.Println(string(record.Value), err)
	// Output:
	// 1 of 2 <nil>
	// need 2 alive 1 written: no
	// bar <nil>
}

// prompt is a Peers that responds immediately, so that benchmarks measure only the coordinator.
type prompt struct {
	replication.Peers
	cluster cluster
}

func (p prompt) BeginWrite(
	id string, records []replication.Record, _ time.Time, answer func([]replication.Outcome, error),
) replication.Call {
	answer(p.cluster[id].Replica.Write(records), nil)
	return begun{}
}

func (p prompt) BeginLookup(id, key string, answer func(replication.Meta, error)) replication.Call {
	answer(p.cluster[id].Replica.Lookup(key))
	return begun{}
}

func (p prompt) BeginLookupAll(id string, keys []string, answer func([]replication.Outcome, error)) replication.Call {
	answer(lookUpAll(p.cluster[id].Replica, keys), nil)
	return begun{}
}

func (p prompt) BeginFetch(id, key string, answer func(replication.Record, error)) replication.Call {
	answer(p.cluster[id].Replica.Fetch(key))
	return begun{}
}

// prompted returns the coordinator of one of three replicas in memory.
func prompted(b *testing.B) *replication.Coordinator {
	cl := newCluster(b, "abc", setup{})
	n := cl["a"]
	n.config.Peers, n.config.Origin = prompt{cluster: cl}, 77
	c := made(b, n.config).Coordinator
	b.Cleanup(c.Close)
	return c
}

func BenchmarkPut(b *testing.B) {
	c := prompted(b)
	value := make([]byte, 256)
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, err := c.Put(context.Background(), "foo", value, "text/plain", replication.LevelAll); err != nil {
				b.Error(err)
			}
		}
	})
}

func BenchmarkGet(b *testing.B) {
	c := prompted(b)
	if _, err := c.Put(context.Background(), "foo", make([]byte, 256), "text/plain", replication.LevelAll); err != nil {
		b.Fatal(err)
	}
	for _, level := range []replication.Level{1, 2, 3} {
		b.Run("r="+level.String(), func(b *testing.B) {
			b.ReportAllocs()
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if _, _, err := c.Get(context.Background(), "foo", level); err != nil {
						b.Error(err)
					}
				}
			})
		})
	}
}
