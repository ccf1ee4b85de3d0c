package command

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/collection/pagetest"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/valkeytest"
)

// modelInput is a set or sorted set, with its members in the order of SMEMBERS or ZRANGE.
type modelInput struct {
	key     string
	members []member
	weight  float64
	isPaged bool
}

// drawInput fills a key with a set or sorted set, which may be empty, small or paged.
func drawInput(t *rapid.T, entry *Entry, key string, isSorted bool) modelInput {
	random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
	scores := []float64{0, 0.1, -0.7, 3, 1e16, math.Inf(1), math.Inf(-1)}
	input := modelInput{key: key, weight: scores[random.IntN(len(scores))]}
	for range rapid.SampledFrom([]int{0, 3, 30, 300}).Draw(t, "size") {
		name := fmt.Sprint("m", random.IntN(1+random.IntN(400)))
		if isSorted {
			applyLine(entry, fmt.Sprint("zadd k ", scores[random.IntN(len(scores))], " ", name))
		} else {
			applyLine(entry, "sadd k "+name)
		}
	}
	if entry.Exists {
		input.members = slices.Clone(entry.members.all())
		input.isPaged = entry.members.paged() != nil
	}
	for i := 0; i < len(input.members) && !isSorted; i++ {
		input.members[i].Score = 1
	}
	return input
}

// combineByScanning is the definition of the operations.
func combineByScanning(op operation, inputs []modelInput, aggregate func(a, b float64) float64) (result []member) {
	seen := make(map[string]bool)
	for first, input := range inputs {
		for _, m := range input.members {
			if seen[string(m.Name)] || first > 0 && op != union {
				continue
			}
			seen[string(m.Name)] = true
			m.Score = zeroIfNaN(m.Score * input.weight)
			repeats := 0
			for _, other := range inputs[first+1:] {
				at := slices.IndexFunc(other.members, func(o member) bool { return bytes.Equal(o.Name, m.Name) })
				if at < 0 {
					continue
				}
				repeats++
				score := float64(other.members[at].Score * other.weight)
				if op == union {
					score = zeroIfNaN(score)
				}
				m.Score = zeroIfNaN(aggregate(m.Score, score))
			}
			if op == union || op == intersection && repeats == len(inputs)-1 || op == difference && repeats == 0 {
				result = append(result, m)
			}
		}
	}
	return result
}

func smallestFirst(inputs []modelInput) []modelInput {
	return slices.SortedStableFunc(slices.Values(inputs), func(a, b modelInput) int {
		return cmp.Compare(len(a.members), len(b.members))
	})
}

// checkAlgebra draws the inputs of an operation, and passes them to check with a function that compares a reply.
func checkAlgebra(t *testing.T, hasSorted bool, check func(*rapid.T, []modelInput, func(string, resp.Reply))) {
	rapid.Check(t, func(t *rapid.T) {
		pages := pagetest.New(rapid.IntRange(32, 200).Draw(t, "page size"))
		entries := make(map[string]*Entry)
		var all []modelInput
		for _, key := range []string{"a", "b", "c"} {
			entries[key] = &Entry{Pages: pages}
			all = append(all, drawInput(t, entries[key], key, hasSorted && rapid.Bool().Draw(t, "is sorted")))
		}
		var inputs []modelInput
		for _, i := range rapid.SliceOfN(rapid.IntRange(0, len(all)-1), 1, 4).Draw(t, "inputs") {
			inputs = append(inputs, all[i])
		}
		check(t, inputs, func(line string, want resp.Reply) {
			if got, want := valkeytest.Show(transactLine(entries, line, nil)), valkeytest.Show(want); got != want {
				t.Fatalf("%s: got\n%s\nwant\n%s", line, got, want)
			}
		})
	})
}

func joinKeys(inputs []modelInput) (keys string) {
	for _, input := range inputs {
		keys += " " + input.key
	}
	return keys
}

func TestSetOperationsEqualTheirDefinitions(t *testing.T) {
	checkAlgebra(t, false, func(t *rapid.T, inputs []modelInput, expect func(string, resp.Reply)) {
		keys := joinKeys(inputs)
		sum := aggregates["sum"]
		expect("sunion"+keys, namesReply(resp.Set, combineByScanning(union, inputs, sum)))
		expect("sdiff"+keys, namesReply(resp.Set, combineByScanning(difference, inputs, sum)))
		if slices.ContainsFunc(inputs, func(input modelInput) bool { return input.isPaged }) {
			inputs = smallestFirst(inputs)
		}
		common := combineByScanning(intersection, inputs, sum)
		expect("sinter"+keys, namesReply(resp.Set, common))
		expect(fmt.Sprint("sintercard ", len(inputs), keys), number(len(common)))
		limit := rapid.IntRange(1, 50).Draw(t, "limit")
		expect(fmt.Sprint("sintercard ", len(inputs), keys, " limit ", limit), number(min(limit, len(common))))
	})
}

func TestSortedSetOperationsEqualTheirDefinitions(t *testing.T) {
	checkAlgebra(t, true, func(t *rapid.T, inputs []modelInput, expect func(string, resp.Reply)) {
		keys := fmt.Sprint(" ", len(inputs), joinKeys(inputs))
		name := rapid.SampledFrom([]string{"sum", "min", "max"}).Draw(t, "aggregate")
		var options strings.Builder
		fmt.Fprint(&options, " withscores aggregate ", name, " weights")
		for _, input := range inputs {
			fmt.Fprint(&options, " ", input.weight)
		}
		sorted := func(op operation, inputs []modelInput) resp.Reply {
			var items []resp.Reply
			result := combineByScanning(op, inputs, aggregates[name])
			for _, m := range slices.SortedFunc(slices.Values(result), collection.Compare) {
				items = append(items, resp.Value(m.Name), scoreReply(m.Score))
			}
			return resp.Reply{Kind: resp.Pairs, Items: items}
		}
		expect("zunion"+keys+options.String(), sorted(union, smallestFirst(inputs)))
		common := sorted(intersection, smallestFirst(inputs))
		expect("zinter"+keys+options.String(), common)
		expect("zintercard"+keys, number(len(common.Items)/2))
		inputs[0].weight = 1
		expect("zdiff"+keys+" withscores", sorted(difference, inputs))
	})
}

func TestRepeatedInputsCountTowardsTheLimitOnData(t *testing.T) {
	entries := map[string]*Entry{"k": {}}
	applyLine(entries["k"], "zadd k 1.5 "+strings.Repeat("x", 1<<20))
	fits := int(maxStepBytes / ReplySize(applyLine(entries["k"], "zrange k 0 -1 withscores")))
	for count, want := range map[int]resp.Reply{fits: number(1), fits + 1: errTooMuchData} {
		got := transactLine(entries, fmt.Sprint("zintercard ", count, strings.Repeat(" k", count)), nil)
		if valkeytest.Show(got) != valkeytest.Show(want) {
			t.Errorf("%d inputs: got %s, want %s", count, valkeytest.Show(got), valkeytest.Show(want))
		}
	}
}
