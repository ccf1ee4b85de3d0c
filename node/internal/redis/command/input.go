package command

import (
	"iter"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// maxProbes limits the lookups of one command, for which all other clients of the database wait. The limit on
// reads does not, because it counts each page once.
const maxProbes = 1_000_000

// input is a set or sorted set that a command combines with others.
//
// An intersection or difference looks members up in a paged input instead of listing it, so that its cost depends on
// the smallest or first input.
type input struct {
	*members
	weight   float64
	isProbed bool
	listed   []member // read-only; nil if isProbed is set
}

// scoreOf returns the score of a member. The members of a set have the score 1.
func (in *input) scoreOf(m *member) float64 {
	if in.kind == collection.Set {
		return 1
	}
	return m.Score
}

// weigh returns the weighted score of a member, which may be NaN.
func (in *input) weigh(m *member) float64 {
	return float64(in.scoreOf(m) * in.weight) // the conversion prevents a fused multiply-add, which rounds differently
}

// candidates iterates over the first input. A paged one is read in the order in which other paged inputs find
// names fastest.
func (in *input) candidates() iter.Seq2[int, member] {
	if !in.isProbed {
		return slices.All(in.listed)
	}
	in.checkListed(in.Len())
	return in.paged().InNameOrder()
}

// finder returns a function that looks a member up by its name, and returns nil if there is none.
func (in *input) finder() func(name []byte) *member {
	if in.isProbed {
		return in.paged().Finder().Get
	}
	index := collection.NewIndex(len(in.listed))
	for i := range in.listed {
		index.Add(in.listed, in.listed[i].Name, i)
	}
	return func(name []byte) *member {
		if at := index.Find(in.listed, name); at >= 0 {
			return &in.listed[at]
		}
		return nil
	}
}

// listedBytes returns the size of a reply with the listed members, and optionally their scores.
func (in *input) listedBytes(withScores bool) (size int64) {
	var score [32]byte
	for i := range in.listed {
		size += int64(len(in.listed[i].Name)) + ReplyOverhead
		if withScores {
			size += int64(len(collection.AppendScore(score[:0], in.scoreOf(&in.listed[i])))) + ReplyOverhead
		}
	}
	return size
}

// checkProbes returns an error reply if combining the inputs takes too many lookups.
func checkProbes(inputs []input) resp.Reply {
	probes := int64(0)
	for _, in := range inputs[1:] {
		if in.isProbed {
			probes += int64(inputs[0].Len())
		}
	}
	if probes > maxProbes {
		return resp.Errorf("%s the command needs more than %d lookups; combine fewer keys at a time",
			CodeTooLarge, maxProbes)
	}
	return resp.Reply{}
}
