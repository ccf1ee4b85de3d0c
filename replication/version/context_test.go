package version_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication/version"
)

// A causal context identifies the previous version without changing the order of the write. The
// version stays above the timestamp that the clock issued and below the next one.
func TestCausalContextIdentifiesThePreviousVersion(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		before, other := generate(t, "before"), generate(t, "other")
		other.Logical &^= 1 // clocks issue only even values
		if other.Dot == before.Dot {
			other.Counter++
		}
		issued := generate(t, "issued")
		issued.Wall, issued.Logical = before.Wall%version.MaxWall+1, rapid.Uint32Range(0, 100).Draw(t, "logical")*2
		for issued.Origin == before.Origin || issued.Origin == other.Origin {
			issued.Origin++ // writes of the same process have their own test
		}
		isEarly := rapid.Bool().Draw(t, "early")
		v := issued.Over(before, isEarly)
		if v.Early() != isEarly || issued.Early() {
			t.Errorf("early %t: got %t, and %t without a causal context", isEarly, v.Early(), issued.Early())
		}
		if !v.Follows(before) || v.Follows(other) || issued.Follows(other) {
			t.Errorf("%v over %v: follows it %t, another %t", v, before, v.Follows(before), v.Follows(other))
		}
		if v.Dot != issued.Dot || v.Timestamp.Compare(issued.Timestamp) <= 0 || v.Timestamp.Compare(v.Timestamp.Later()) >= 0 || v.Logical%2 != 0 {
			t.Errorf("%v became %v, before %v", issued, v, v.Timestamp.Later())
		}
		if next := v.Timestamp.Later(); next.Logical%2 != 0 || next.Early() {
			t.Errorf("after %v comes %v", v, next)
		}
		ends := version.Version{Timestamp: v.Timestamp.Next(), Dot: other.Dot}
		if !ends.Follows(v) || !ends.Follows(before) {
			t.Errorf("what ends %v follows it: %t, and what that followed: %t", v, ends.Follows(v), ends.Follows(before))
		}
	})
}

// A write inherits the context of its own process's previous write, because another node may have
// missed all writes of that process since.
func TestCausalContextIsInheritedWithinAProcess(t *testing.T) {
	at := func(wall int64, origin uint64) version.Version {
		return version.Version{Wall: wall, Origin: origin, Counter: uint64(wall)}
	}
	common := at(1, 7)
	first := at(2, 9).Over(common, true)
	second := at(3, 9).Over(first, true)
	third := at(4, 8).Over(second, true)
	if !second.Succeeds(first) || !second.Follows(common) || !third.Follows(second) || third.Follows(common) || third.Succeeds(second) {
		t.Errorf("%v, %v, %v over %v", first, second, third, common)
	}
	if late := second.Again(); late.Succeeds(first) || !late.Follows(common) {
		t.Errorf("%v, which began before %v: succeeds it %t, and follows %v %t", late, first, late.Succeeds(first), common, late.Follows(common))
	}
}
